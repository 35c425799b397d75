package cmdutil

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestConfirm(t *testing.T) {
	for answer, want := range map[string]bool{"y\n": true, " YES\r\n": true, "y": true, "": false, "\ny\n": false, "n\n": false, "yesterday\n": false} {
		var out strings.Builder
		yes, err := Confirm(strings.NewReader(answer), &out, "Remove it?")
		require.NoError(t, err)
		require.Equal(t, want, yes, "%q", answer)
		require.Equal(t, "Remove it? [y/N] ", out.String())
	}
}
