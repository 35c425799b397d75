package jsonquery_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state/jsonquery"
)

func TestParseStatesItsLimits(t *testing.T) {
	list := func(element string, count int) string {
		return "[" + strings.Repeat(element+",", count-1) + element + "]"
	}
	for query, want := range map[string]string{
		`{"filter":{"OR":` + list(`{"EQ":{"a":1}}`, 1001) + `}}`: "more than 1000 comparisons",
		`{"filter":{"IN":{"a":` + list(`1`, 10_001) + `}}}`:      "or 10000 values",
		`{"sort":` + list(`{"key":"a"}`, 17) + `}`:               "more than 16 fields",
		`{"sort":[{"key":"` + strings.Repeat("a.", 32) + `a"}]}`: "more than 32 parts",
		`{"sort":[{"key":"a","order":"down"}]}`:                  "write ASC or DESC",
		`{"filter":{"EQ":{"a":{"\u0000":1}}}}`:                   "must not contain NUL",
		`{"sort":[{"key":"a"}],"page":{"token":"v1.e30"}}`:       "start again without a token",
	} {
		_, err := jsonquery.Parse([]byte(query), "app||")
		require.ErrorContains(t, err, want)
	}
}

func TestATokenCannotLeaveThePrefix(t *testing.T) {
	token, err := (&jsonquery.Query{Prefix: "other||"}).Token(&jsonquery.Position{Key: "other||k\xff", Sorted: []any{json.Number("9007199254740993")}})
	require.NoError(t, err)
	q, err := jsonquery.Parse([]byte(`{"sort":[{"key":"n"}],"page":{"token":"`+token+`"}}`), "app||")
	require.NoError(t, err)
	require.Equal(t, &jsonquery.Position{Key: "app||k\xff", Sorted: []any{json.Number("9007199254740993")}}, q.After)
}

func FuzzParse(f *testing.F) {
	f.Add(`{"filter":{"AND":[{"GT":{"a.b":1e-999999999999}},{"IN":{"c":[null,{}]}}]},"sort":[{"key":"a.b"}],"page":{"limit":2,"token":"3"}}`, `{"a":{"b":2}}`)
	f.Add(`{"filter":{"NEQ":{"":[1]}},"page":{"token":"v1.e30"}}`, `[`)
	f.Fuzz(func(t *testing.T, query, value string) {
		q, err := jsonquery.Parse([]byte(query), "app||")
		if err != nil {
			return
		}
		q.Filter.Matches(jsonquery.Decode([]byte(value)))
		at := jsonquery.Position{Key: "app||k", Sorted: q.SortedBy([]byte(value))}
		require.Zero(t, q.ComparePositions(at, at))
		if q.After != nil {
			require.Equal(t, q.ComparePositions(at, *q.After), -q.ComparePositions(*q.After, at))
		}
	})
}
