package redis

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestGlobOf(t *testing.T) {
	for pattern, want := range map[string]string{`a||%||metadata`: `a||*||metadata`, `a\_\%_%`: `a_%?*`, `\\[ö]*?%`: `\\\[ö\]\*\?*`, `a\`: `a\\`} {
		assert.Equal(t, want, globOf(pattern))
	}
}
