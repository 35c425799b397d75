package broker

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzPosition(f *testing.F) {
	for _, seed := range []string{"", "7", "1700000000000-2", "1-", "-1", "18446744073709551615"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var p, again Position
		if p.UnmarshalText(text) == nil {
			require.NoError(t, again.UnmarshalText([]byte(p.String())))
			require.Equal(t, p, again)
		}
	})
}
