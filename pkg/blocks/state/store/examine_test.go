package store

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// No encrypted value passes for clear text, whichever byte of it is damaged.
func FuzzGuessForm(f *testing.F) {
	c := Cipher{keys: []EncryptionKey{{name: "key"}}}
	require.NoError(f, c.keys[0].parse(strings.Repeat("1a", 32)))
	for _, position := range []uint{0, 20, 39, 40, 41, 44} {
		f.Add([]byte{}, position, byte('|'))
		f.Add([]byte(`""`), position, byte(0))
	}
	f.Fuzz(func(t *testing.T, value []byte, position uint, damage byte) {
		GuessForm(value)
		stored := c.Encrypt(value)
		stored[position%uint(len(stored))] = damage
		require.NotEqual(t, FormClear, GuessForm(stored), "%q", stored)
	})
}
