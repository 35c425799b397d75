package envelope

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzMembers(f *testing.F) {
	for _, object := range []string{
		`{}`, ` { "a" : 1 , "b":"x,}\"" } `, `{"a":{"b":[1,{"a":2}],"c":":"},"\u0061":[],"é":"\\"}`, `["a",{"b":1}]`, `"{"`, `null`, `{"":{}}`,
	} {
		f.Add([]byte(object))
	}
	f.Fuzz(func(t *testing.T, object []byte) {
		if !json.Valid(object) {
			t.Skip()
		}
		var want map[string]json.RawMessage
		_ = json.Unmarshal(object, &want) // it is not always an object
		got := make(map[string]json.RawMessage)
		for name, value := range members(object) {
			got[string(name)] = value
			var s string
			_ = json.Unmarshal(value, &s)
			require.Equal(t, s, text(value))
		}
		require.Len(t, got, len(want))
		for name, value := range want {
			require.Equal(t, string(value), string(got[name]))
		}
	})
}

func TestAppendMember(t *testing.T) {
	for _, value := range []string{"", "plain", "a\"b\\c", "é\n\x00\x7f", "\xff", "<&>"} {
		object := appendMember([]byte("{"), "name", value)
		object[len(object)-1] = '}'
		var want, got map[string]string
		require.NoError(t, json.Unmarshal(object, &got))
		text, err := json.Marshal(map[string]string{"name": value})
		require.NoError(t, err)
		require.NoError(t, json.Unmarshal(text, &want))
		require.Equal(t, want, got)
	}
}
