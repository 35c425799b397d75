package searchtest

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// filters checks that a filter only removes hits from the ranking, whether or not the index can evaluate it.
func filters(t *testing.T, d search.Driver) {
	const index, count = "filters", 1300
	ctx, r := t.Context(), rand.New(rand.NewPCG(3, 4))
	scalars := []any{"1", 1.0, true, nil, 0.0, math.Copysign(0, -1), "true", "<nil>"}
	scalar := func() any { return scalars[r.IntN(len(scalars))] }
	value := func() any {
		objects := []any{object{"b": scalar()}, object{"b": []any{scalar()}}, []any{object{"b": scalar()}}}
		return []any{scalar(), scalar(), []any{scalar(), []any{scalar()}}, object{"b": scalar()}, objects}[r.IntN(5)]
	}
	require.NoError(t, d.CreateIndex(ctx, index, nil))
	stored := make(map[string]object)
	var documents []search.Document
	for i := range count {
		id := fmt.Sprint("d", i)
		stored[id] = object{"text": strings.Repeat("word ", 1+r.IntN(9)) + strings.Repeat("other ", r.IntN(9)), "a": value(), "n": float64(i), "all": true}
		documents = append(documents, document(t, id, stored[id]))
	}
	put(t, d, index, documents...)
	ranking, err := d.Search(ctx, index, search.Query{Text: "word", Limit: count})
	require.NoError(t, err)
	require.Len(t, ranking.Hits, count)
	require.True(t, slices.IsSortedFunc(ranking.Hits, func(a, b search.Hit) int {
		return cmp.Or(cmp.Compare(b.Score, a.Score), cmp.Compare(stored[a.ID]["n"].(float64), stored[b.ID]["n"].(float64)))
	}), "equal scores are in the order of the writes")

	var condition func(depth int) object
	condition = func(depth int) object {
		if depth > 0 {
			return object{[]string{"$and", "$or"}[r.IntN(2)]: []any{condition(r.IntN(depth)), condition(depth - 1)}}
		}
		return []object{
			{"a": scalar()}, {"a.b": scalar()}, {"a": object{"$in": []any{scalar(), scalar()}}}, {"a": object{"$ne": scalar()}},
			{"n": object{"$lt": float64(r.IntN(40))}}, {"n": object{"$gte": 9.0}},
		}[r.IntN(6)]
	}
	for round := range 60 {
		given := condition(r.IntN(3))
		q := search.Query{Text: []string{"word", "word", ""}[round%3], Offset: r.IntN(3) * 20, Limit: 20}
		q.Filter, err = filter.Parse(given)
		require.NoError(t, err)
		var want []search.Hit
		for _, hit := range ranking.Hits {
			if q.Filter.Match(stored[hit.ID]) {
				want = append(want, hit)
			}
		}
		page, err := d.Search(ctx, index, q)
		require.NoError(t, err)
		if page.Relation == proto119.TotalHitsRelation_TOTAL_HITS_RELATION_EXACT {
			require.EqualValues(t, len(want), page.Total, given)
		} else {
			require.EqualValues(t, 1000, page.Total, given)
			require.GreaterOrEqual(t, len(want), 1000, given)
		}
		want = want[min(q.Offset, len(want)):]
		require.Equal(t, len(want) > q.Limit, page.More, given)
		require.Len(t, page.Hits, min(len(want), q.Limit), given)
		for i, hit := range page.Hits {
			require.True(t, q.Filter.Match(stored[hit.ID]), given)
			if q.Text != "" {
				require.Equal(t, want[i], hit, given)
			}
		}
	}

	// The first filter spares nearly all that it examines, and the index knows all that the last one deletes.
	for _, given := range []object{{"n": object{"$gte": count - 5.0}}, {"a": true, "n": object{"$lt": 99.0}}, {"all": true}} {
		f, err := filter.Parse(given)
		require.NoError(t, err)
		deleteMatching(t, d, index, f)
		maps.DeleteFunc(stored, func(_ string, fields object) bool { return f.Match(fields) })
		info, err := d.GetIndex(ctx, index)
		require.NoError(t, err)
		require.EqualValues(t, len(stored), info.Documents, given)
	}
}

func listsOfObjects(t *testing.T, d search.Driver) {
	const index = "lists"
	require.NoError(t, d.CreateIndex(t.Context(), index, map[string]string{"filterableAttributes": "reviews"}))
	put(t, d, index,
		document(t, "lamp", object{"reviews": []any{object{"by": "ann", "stars": 5.0}, object{"by": "bob", "stars": 2.0, "text": "wobbly stand"}}}),
		document(t, "desk", object{"reviews": []any{object{"by": "eva", "stars": 4.0}}}),
		document(t, "sofa", object{"reviews": []any{}}),
	)
	for _, given := range []object{
		{"reviews.by": "bob"}, {"reviews.stars": object{"$lt": 3.0}}, {"reviews.text": object{"$exists": true}}, {"reviews.by": "ann", "reviews.stars": 2.0},
	} {
		require.Equal(t, []string{"lamp"}, find(t, d, index, search.Query{Filter: parse(t, given)}), given)
	}
	paths := [][]string{{"reviews", "text"}}
	page, err := d.Search(t.Context(), index, search.Query{Text: "wobbly", SearchFields: paths, HighlightFields: paths, Limit: 9})
	require.NoError(t, err)
	require.Len(t, page.Hits, 1)
	require.Equal(t, map[string]string{"reviews.text": "<em>wobbly</em> stand"}, page.Hits[0].Highlights)
	deleteMatching(t, d, index, parse(t, object{"reviews.by": object{"$ne": "bob"}}))
	require.Equal(t, []string{"lamp"}, find(t, d, index, search.Query{}))
}

func parse(t *testing.T, given object) *filter.Expr {
	f, err := filter.Parse(given)
	require.NoError(t, err)
	return f
}

func deleteMatching(t *testing.T, d search.Driver, index string, f *filter.Expr) {
	w := wait
	for range 20 {
		written, err := d.DeleteMatching(t.Context(), index, f, w)
		require.NoError(t, err)
		if w.Resume = written.Resume; !written.More {
			return
		}
	}
	require.Fail(t, "the deletion does not end")
}
