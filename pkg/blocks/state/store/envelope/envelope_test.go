package envelope_test

import (
	"bytes"
	"encoding/hex"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state/store/envelope"
)

func newKey(tb testing.TB, b byte) envelope.Key {
	tb.Helper()
	key, err := envelope.NewKey(bytes.Repeat([]byte{b}, 32))
	require.NoError(tb, err)
	return key
}

func TestAStoredEnvelopeOpens(t *testing.T) {
	stored, err := hex.DecodeString("00ff7365616c656401e0f4c49e434eb71871a9f87dc8422932789d2973041ba811227f4d46b4a3e507ab190994827bce05cebd0ef38326f424fd50576bffaacdf480fbe35d")
	require.NoError(t, err)
	value, err := envelope.Open([]envelope.Key{newKey(t, 2), newKey(t, 1)}, "shop||Cart||1||items", stored)
	require.NoError(t, err)
	require.Equal(t, "three apples", string(value))
}

func TestWhatDoesNotOpen(t *testing.T) {
	key := newKey(t, 1)
	keys, sealed := []envelope.Key{key}, key.Seal("row", []byte("value"))
	require.NotEqual(t, sealed, key.Seal("row", []byte("value")), "each envelope has a nonce of its own")

	_, err := envelope.Open(keys, "another row", sealed)
	require.ErrorContains(t, err, "copied from another key")
	_, err = envelope.Open([]envelope.Key{newKey(t, 2)}, "row", sealed)
	require.ErrorContains(t, err, "the encryption key with the ID "+key.ID.String()+" is missing")
	newer := slices.Clone(sealed)
	newer[8] = 2
	_, err = envelope.Open(keys, "row", newer)
	require.ErrorContains(t, err, "upgrade this one")
	for length := 9; length < len(sealed); length++ {
		_, err = envelope.Open(keys, "row", sealed[:length])
		require.Error(t, err, "the first %d bytes", length)
	}
}

func FuzzOpen(f *testing.F) {
	key := newKey(f, 1)
	keys, sealed := []envelope.Key{key}, key.Seal("row", []byte("value"))
	for _, seed := range [][]byte{nil, []byte(`{"a":1}`), sealed, sealed[:8], sealed[:20], envelope.Escape(sealed)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		value, err := envelope.Open(keys, "row", data)
		if _, encrypted := envelope.KeyOf(data); encrypted && err == nil {
			require.Equal(t, "value", string(value), "an envelope was forged")
		}
		if !envelope.Is(data) {
			require.NoError(t, err)
			require.Equal(t, data, value)
		}
		for _, stored := range [][]byte{key.Seal("row", data), envelope.Escape(data)} {
			value, err := envelope.Open(keys, "row", stored)
			require.NoError(t, err)
			require.Equal(t, string(data), string(value))
		}
	})
}
