package envelope

import (
	"bytes"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzNesting(f *testing.F) {
	f.Add([]byte(`{"a[":[[1],"\"]]",{"b":"\\"}]}`))
	f.Add([]byte(`["\`))
	f.Fuzz(func(t *testing.T, data []byte) {
		got := nesting(data)
		if !json.Valid(data) {
			return
		}
		decoder := json.NewDecoder(bytes.NewReader(data))
		decoder.UseNumber()
		depth, want := 0, 0
		for token, err := decoder.Token(); err == nil; token, err = decoder.Token() {
			switch token {
			case json.Delim('['), json.Delim('{'):
				depth++
			case json.Delim(']'), json.Delim('}'):
				depth--
			}
			want = max(want, depth)
		}
		require.Equal(t, want, got)
	})
}
