package store_test

import (
	"bytes"
	"encoding/hex"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
)

func newKey(tb testing.TB, b byte) store.EnvelopeKey {
	tb.Helper()
	key, err := store.NewEnvelopeKey(bytes.Repeat([]byte{b}, 32))
	require.NoError(tb, err)
	return key
}

func TestAStoredEnvelopeOpens(t *testing.T) {
	stored, err := hex.DecodeString("00ff7365616c656401e0f4c49e434eb71871a9f87dc8422932789d2973041ba811227f4d46b4a3e507ab190994827bce05cebd0ef38326f424fd50576bffaacdf480fbe35d")
	require.NoError(t, err)
	value, err := store.OpenEnvelope([]store.EnvelopeKey{newKey(t, 2), newKey(t, 1)}, "shop||Cart||1||items", stored)
	require.NoError(t, err)
	require.Equal(t, "three apples", string(value))
}

func TestWhatDoesNotOpen(t *testing.T) {
	key := newKey(t, 1)
	keys, sealed := []store.EnvelopeKey{key}, key.Seal("row", []byte("value"))
	require.NotEqual(t, sealed, key.Seal("row", []byte("value")), "each envelope has a nonce of its own")

	_, err := store.OpenEnvelope(keys, "another row", sealed)
	require.ErrorContains(t, err, "copied from another key")
	_, err = store.OpenEnvelope([]store.EnvelopeKey{newKey(t, 2)}, "row", sealed)
	require.ErrorContains(t, err, "the encryption key with the ID "+key.ID.String()+" is missing")
	newer := slices.Clone(sealed)
	newer[8] = 2
	_, err = store.OpenEnvelope(keys, "row", newer)
	require.ErrorContains(t, err, "upgrade this one")
	for length := 9; length < len(sealed); length++ {
		_, err = store.OpenEnvelope(keys, "row", sealed[:length])
		require.Error(t, err, "the first %d bytes", length)
	}
}

func FuzzOpen(f *testing.F) {
	key := newKey(f, 1)
	keys, sealed := []store.EnvelopeKey{key}, key.Seal("row", []byte("value"))
	for _, seed := range [][]byte{nil, []byte(`{"a":1}`), sealed, sealed[:8], sealed[:20], store.EscapeEnvelope(sealed)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		value, err := store.OpenEnvelope(keys, "row", data)
		if _, encrypted := store.EnvelopeKeyOf(data); encrypted && err == nil {
			require.Equal(t, "value", string(value), "an envelope was forged")
		}
		if !store.IsEnvelope(data) {
			require.NoError(t, err)
			require.Equal(t, data, value)
		}
		for _, stored := range [][]byte{key.Seal("row", data), store.EscapeEnvelope(data)} {
			value, err := store.OpenEnvelope(keys, "row", stored)
			require.NoError(t, err)
			require.Equal(t, string(data), string(value))
		}
	})
}
