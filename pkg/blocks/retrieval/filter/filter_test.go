package filter_test

import (
	"database/sql"
	"encoding/json"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

type object = map[string]any

func decode(t *testing.T, text string) (o object) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(text), &o))
	return o
}

func encode(t *testing.T, value any) string {
	t.Helper()
	text, err := json.Marshal(value)
	require.NoError(t, err)
	return string(text)
}

func TestMatch(t *testing.T) {
	document := decode(t, `{"price": 10, "name": "b", "sold": true, "note": null, "tags": ["x", 3, ["deep"]], "by": {"name": "ann"},
		"l": [{"a": 1}, {"a": [2], "m": [{"b": null}]}, [{"a": 3}], 4]}`)
	for text, want := range map[string]bool{
		`{}`: true, `{"price": 10.0, "name": "b"}`: true, `{"price": 10, "name": "c"}`: false, `{"price": "10"}`: false, `{"sold": 1}`: false,
		`{"price": {"$gte": 10, "$lt": 11}}`: true, `{"price": {"$gt": 10}}`: false, `{"price": {"$lte": 10}}`: true, `{"name": {"$gt": "B"}}`: true,
		`{"name": {"$gt": 0}}`: false, `{"gone": {"$ne": 1}}`: true, `{"gone": null}`: false, `{"note": null}`: true, `{"note": {"$exists": true}}`: true,
		`{"gone": {"$exists": false}}`: true, `{"tags": "x"}`: true, `{"tags": "deep"}`: false, `{"tags": {"$gt": 2}}`: true, `{"tags.0": "x"}`: false,
		`{"tags": {"$nin": ["x"]}}`: false, `{"name": {"$in": []}}`: false, `{"by.name": {"$in": ["bob", "ann"]}}`: true, `{"by": "ann"}`: false,
		`{"$or": [{"price": 1}, {"sold": true}]}`: true, `{"$and": [{"price": 1}, {"sold": true}]}`: false, `{"$not": {"price": 10}}`: false,
		`{"price": {"$not": {"$gt": 20}}}`: true,
		`{"l.a": 1}`:                       true, `{"l.a": 2}`: true, `{"l.a": 3}`: false, `{"l.a": 4}`: false, `{"l.a": {"$ne": 1}}`: false, `{"l.m.b": {"$exists": true}}`: true,
	} {
		e, err := filter.Parse(decode(t, text))
		require.NoError(t, err, text)
		require.Equal(t, want, e.Match(document), text)
	}
}

func TestMistakes(t *testing.T) {
	for text, want := range map[string]string{
		`{"$nor": []}`: "not a logical operator", `{"a": {"b": 1}}`: `field "a": "b" is not an operator`, `{"a": {}}`: "no operator",
		`{"a": [1]}`: "use $in for a list", `{"a": {"$in": 1}}`: "needs an array", `{"a": {"$gt": true}}`: "a number or a string",
		`{"a": {"$exists": 1}}`: "true or false", `{"$or": []}`: "at least one", `{"$and": [1]}`: "must be an object", `{"$not": 1}`: "needs a filter",
		`{"a..b": 1}`: "empty key", `{"a": "\u0000"}`: "NUL", `{"\u0000": 1}`: "NUL",
		`{"` + strings.Repeat("a", 257) + `": 1}`:                       "the limit is 256",
		`{"` + strings.Repeat("a.", 16) + `a": 1}`:                      "the limit is 16",
		strings.Repeat(`{"$not":`, 17) + `{}` + strings.Repeat("}", 17): "more than 16 levels",
		`{"$or": [` + strings.Repeat(`{},`, 256) + `{}]}`:               "more than 256 conditions",
		`{"a": {"$in": [` + strings.Repeat(`1,`, 10000) + `1]}}`:        "more than 10000 values",
	} {
		_, err := filter.Parse(decode(t, text))
		require.ErrorContains(t, err, want)
	}
	_, err := filter.Parse(object{"a": math.NaN()})
	require.ErrorContains(t, err, "NaN is not a finite number")
}

var (
	keys    = []string{"a", "0", `q"'\`, "é <[0]*\n", "x'); DROP TABLE t; --"}
	ordered = []any{0.0, 1.0, -1.5, 0.1, 1e300, 5e-324, float64(1 << 62), "", "1", "a", "B", "é", "\U0001F600", "\uffff", `'"\%`, "true", `{"a":1}`}
	scalars = append([]any{nil, true, false}, ordered...)
)

type generator struct{ *rand.Rand }

func pick[T any](g generator, from []T) T { return from[g.IntN(len(from))] }

func (g generator) document(depth int) object {
	o := object{}
	for range g.IntN(6) {
		o[pick(g, keys)] = g.value(depth)
	}
	return o
}

func (g generator) value(depth int) any {
	switch n := g.IntN(4); {
	case depth > 0 && n == 0:
		return g.document(depth - 1)
	case depth > 0 && n == 1:
		return []any{g.value(depth - 1), g.value(depth - 1)}[:g.IntN(3)]
	}
	return pick(g, scalars)
}

func (g generator) filter(depth int) object {
	switch n := g.IntN(6); {
	case depth > 0 && n == 0:
		return object{"$not": g.filter(depth - 1)}
	case depth > 0 && n == 1:
		return object{pick(g, []string{"$and", "$or"}): []any{g.filter(depth - 1), g.filter(depth - 1)}}
	}
	name := pick(g, keys)
	for range g.IntN(3) {
		name += "." + pick(g, keys)
	}
	return object{name: pick(g, []object{
		{pick(g, []string{"$eq", "$ne"}): pick(g, scalars)},
		{pick(g, []string{"$gt", "$gte", "$lt", "$lte"}): pick(g, ordered)},
		{pick(g, []string{"$in", "$nin"}): []any{pick(g, scalars), pick(g, scalars)}[:g.IntN(3)]},
		{"$exists": g.IntN(2) == 0},
	})}
}

func openSQLite(tb testing.TB) *sql.DB {
	tb.Helper()
	db, err := sql.Open("sqlite", ":memory:")
	require.NoError(tb, err)
	tb.Cleanup(func() { db.Close() })
	return db
}

func TestSQLAgreesWithMatch(t *testing.T) {
	g := generator{rand.New(rand.NewPCG(1, 2))}
	documents := make([]object, 100)
	for i := range documents {
		documents[i] = g.document(4)
	}
	all := encode(t, documents)
	lite := openSQLite(t)
	pg, err := pgx.Connect(t.Context(), servers.Postgres(t))
	require.NoError(t, err)
	defer pg.Close(t.Context())
	for range 500 {
		source := g.filter(3)
		e, err := filter.Parse(source)
		require.NoError(t, err)
		var want, got string
		for _, document := range documents {
			want += map[bool]string{false: "0", true: "1"}[e.Match(document)]
		}
		condition, args := filter.SQLite(e, "d.value", []any{all})
		require.NotContains(t, condition, "DROP")
		require.NoError(t, lite.QueryRow("SELECT group_concat("+condition+", '') FROM json_each(?1) d", args...).Scan(&got))
		require.Equal(t, want, got, "SQLite: %s", encode(t, source))

		condition, args = filter.Postgres(e, "d.value", []any{all})
		require.NotContains(t, condition, "DROP")
		require.NoError(t, pg.QueryRow(t.Context(), "SELECT string_agg(("+condition+")::int::text, '') FROM jsonb_array_elements($1::text::jsonb) d", args...).Scan(&got))
		require.Equal(t, want, got, "PostgreSQL: %s", encode(t, source))
	}
}

func FuzzSQLiteAgreesWithMatch(f *testing.F) {
	f.Add(`{"a.b": {"$gte": 1, "$nin": [2, null]}}`, `{"a": {"b": [1, "x"]}}`)
	f.Add(`{"$or": [{"\"": "'"}, {"$not": {"\\": {"$exists": true}}}]}`, `{"\"": "'", "\\": 1}`)
	f.Add(`{"$or": [`+strings.Repeat(`{"a": 1},`, 254)+`{"a": 2}]}`, `{"a": 2}`)
	f.Add(`{"`+strings.Repeat("a.", 15)+`a": 1}`, strings.Repeat(`{"a": [`, 16)+"1"+strings.Repeat("]}", 16))
	db := openSQLite(f)
	f.Fuzz(func(t *testing.T, source, content string) {
		var parsed, document object
		if json.Unmarshal([]byte(source), &parsed) != nil || json.Unmarshal([]byte(content), &document) != nil {
			return
		}
		e, err := filter.Parse(parsed)
		stored := encode(t, document)
		if err != nil || strings.Contains(stored, `\u0000`) || len(stored) > 1000 { // the blocks refuse NUL and deep nesting
			return
		}
		condition, args := filter.SQLite(e, "d.fields", []any{stored})
		var got bool
		require.NoError(t, db.QueryRow("SELECT "+condition+" FROM (SELECT ?1 AS fields) d", args...).Scan(&got))
		require.Equal(t, e.Match(document), got)
	})
}
