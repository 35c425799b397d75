package transfer

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// spellings has the texts of one value in each group.
var spellings = [][]string{
	{`{"a":1,"b":2}`, ` { "b" : 2.0, "\u0061": 1 } `},
	{`120`, `120.00`, `1.2e2`, `0.012E+4`, `1200e-1`},
	{`0`, `-0.0`, `0e5`},
	{`"<é😀\""`, `"\u003c\u00e9\ud83d\ude00\u0022"`},
}

func TestOnlyEqualValuesShareADigest(t *testing.T) {
	groups := append([][]string(nil), spellings...)
	for text := range strings.FieldsSeq(`{"a":2,"b":1} {"a":"b"} {"b":"a"} 12 -120 "120" 9007199254740992 9007199254740993 [1,2] [2,1] [[1],2] [1,[2]] [] [[]] {} "" true false null`) {
		groups = append(groups, []string{text})
	}
	seen := make(map[uint64]string)
	for _, group := range groups {
		want, _ := jsonDigest([]byte(group[0]))
		require.Empty(t, seen[want], group[0])
		seen[want] = group[0]
		for _, text := range group {
			got, ok := jsonDigest([]byte(text))
			require.True(t, ok, text)
			require.Equal(t, want, got, text)
		}
	}
}

func TestWhatADatabaseMayDamage(t *testing.T) {
	deep := strings.Repeat("[", 100) + strings.Repeat("]", 100)
	for _, text := range []string{``, `{"a":1,"a":2}`, `"\u0000"`, `"\ud83d"`, "\"\xff\"", `1e999`, `01`, `[1,]`, `1 1`, `"\`, deep} {
		_, ok := jsonDigest([]byte(text))
		require.False(t, ok, text)
	}
}

func decode(text []byte) (value any, err error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	err = decoder.Decode(&value)
	return value, err
}

func FuzzOf(f *testing.F) {
	for _, group := range spellings {
		f.Add([]byte(group[1]))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		want, ok := jsonDigest(text)
		if !ok {
			return
		}
		require.True(t, json.Valid(text))
		value, err := decode(text)
		require.NoError(t, err)
		reformatted, err := json.MarshalIndent(value, "", " ")
		require.NoError(t, err)
		got, _ := jsonDigest(reformatted)
		require.Equal(t, want, got)
	})
}

// BenchmarkOf has the library's decoder as its baseline. An import reads each JSON value three times.
func BenchmarkOf(b *testing.B) {
	text := []byte(`{"id":17,"status":"open","tags":["a","b"],"text":"` + strings.Repeat("word ", 190) + `"}`)
	b.Run("digest", func(b *testing.B) {
		for b.Loop() {
			jsonDigest(text)
		}
	})
	b.Run("library", func(b *testing.B) {
		for b.Loop() {
			_, _ = decode(text)
		}
	})
}
