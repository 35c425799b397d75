package mongodb

import (
	"bytes"
	"encoding/json"
	"math/big"
	"testing"

	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/bson"
)

// FuzzDocument checks that JSON comes back from a document with the same meaning.
func FuzzDocument(f *testing.F) {
	for _, seed := range []string{
		`null`, `"$a"`, `[]`, `{}`, `1.50`, `{"a":1,"a":[2.0]}`, `1e999`, `12345678901234567890123`, `{"b":[{"$date":1},"<"],"a":9007199254740993,"\u0000":"\ud800"}`,
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		value, exact := encode(json.RawMessage(text))
		stored, err := bson.Marshal(document{Value: value, Exact: exactValue{JSON: exact}})
		require.NoError(t, err)
		var d document
		require.NoError(t, bson.Unmarshal(stored, &d))
		got, err := d.data()
		require.NoError(t, err)
		if !bytes.Equal(got, text) {
			require.Equal(t, meaning(t, text), meaning(t, got))
		}
	})
}

// meaning decodes JSON, with all digits of its numbers.
func meaning(t *testing.T, text []byte) (value any) {
	t.Helper()
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	require.NoError(t, decoder.Decode(&value))
	return withFractions(value)
}

func withFractions(value any) any {
	switch value := value.(type) {
	case json.Number:
		if exact, ok := new(big.Rat).SetString(string(value)); ok {
			return json.Number(exact.String())
		}
	case []any:
		for i := range value {
			value[i] = withFractions(value[i])
		}
	case map[string]any:
		for name := range value {
			value[name] = withFractions(value[name])
		}
	}
	return value
}

func TestURI(t *testing.T) {
	for want, c := range map[string]settings{
		"mongodb://a,b/db?tls=true":       {Host: "a,b", DatabaseName: "db", Params: "tls=true"},
		"mongodb://u:p%40@a/db?tls=true":  {Host: "a", DatabaseName: "db", Username: "u", Password: "p%40", Params: "?tls=true"},
		"mongodb+srv://example.com/":      {Server: "example.com", DatabaseName: "db"},
		"mongodb+srv://u:p@example.com/d": {Server: "example.com", DatabaseName: "d", Username: "u", Password: "p"},
		"mongodb://whole":                 {ConnectionString: "mongodb://whole", Host: "a"},
	} {
		got, err := c.uri()
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	for _, c := range []settings{{}, {Host: "a", Server: "b"}} {
		_, err := c.uri()
		require.ErrorContains(t, err, "set either")
	}
}
