package source

import (
	"os/exec"
	"runtime"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestQuotedWordsReachTheProgram(t *testing.T) {
	assert.Equal(t, `'it''s $x'`, quote("it's $x", "windows"))
	if runtime.GOOS == "windows" {
		return
	}
	for _, word := range []string{"", "a-b", "~", "a b", `it's "$HOME" \n`, "*", "{a,b}", "é", "a\nb\x1b1'\\", "\xff\u202e"} {
		out, err := exec.CommandContext(t.Context(), "bash", "-c", "printf %s. "+quote(word, "linux")).Output()
		require.NoError(t, err)
		assert.Equal(t, word+".", string(out))
	}
}
