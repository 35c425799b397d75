package driver_test

import (
	"testing"
	"unicode/utf8"

	"github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

func TestFormat(t *testing.T) {
	for value, stored := range map[string]string{`{"é": 1}`: `{"é": 1}`, "\x00\xff": "dapr-base64-v1:AP8="} {
		require.Equal(t, []byte(stored), driver.EncodeText(state.SetRequest{Value: []byte(value)}).Value)
	}
}

func FuzzValues(f *testing.F) {
	for _, seed := range []string{"", "text", "\xff", "dapr-base64-v1:", "dapr-base64-v1:AP8="} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		stored := driver.EncodeText(state.SetRequest{Value: value}).Value.([]byte)
		require.True(t, utf8.Valid(stored))
		got, err := driver.DecodeText(&state.GetResponse{Data: stored}, nil)
		require.NoError(t, err)
		require.Equal(t, string(value), string(got.Data))
	})
}
