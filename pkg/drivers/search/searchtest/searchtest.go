// Package searchtest is the suite that every driver of a search store passes. It compares the driver with a model.
package searchtest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

type object = map[string]any

var (
	wait     = retrieval.Write{Wait: time.Minute}
	settings = map[string]string{"filterableAttributes": "price,tags,by.name", "sortableAttributes": "price"}
	words    = []string{"apple", "bridge", "cloud", "dragon", "engine", "forest"}
)

// Run tests a driver that is initialized and has no indexes.
func Run(t *testing.T, d search.Driver) {
	t.Run("indexes", func(t *testing.T) { indexes(t, d) })
	t.Run("model", func(t *testing.T) { model(t, d) })
	t.Run("lists of objects", func(t *testing.T) { listsOfObjects(t, d) })
	t.Run("text is data", func(t *testing.T) { textIsData(t, d) })
	t.Run("writes beside queries", func(t *testing.T) { writesBesideQueries(t, d) })
}

func document(t *testing.T, id string, fields object) search.Document {
	content, err := json.Marshal(fields)
	require.NoError(t, err)
	return search.Document{ID: id, Content: content, Fields: fields, Metadata: map[string]string{"note": "hidden " + id}}
}

func put(t *testing.T, d search.Driver, index string, documents ...search.Document) {
	written, err := d.Put(t.Context(), index, documents, wait)
	require.NoError(t, err)
	require.False(t, written.Queued)
	require.Empty(t, written.Failed)
}

// find returns the IDs of all pages, which have three hits each.
func find(t *testing.T, d search.Driver, index string, q search.Query) (ids []string) {
	var pages []search.Page
	for q.Limit = 3; len(pages) == 0 || pages[len(pages)-1].More; q.Offset += q.Limit {
		page, err := d.Search(t.Context(), index, q)
		require.NoError(t, err, q.Text)
		require.True(t, len(page.Hits) == q.Limit || !page.More && len(page.Hits) < q.Limit, "only the last page is short")
		for _, hit := range page.Hits {
			ids = append(ids, hit.ID)
			require.Equal(t, "hidden "+hit.ID, hit.Metadata["note"])
			require.True(t, json.Valid(hit.Content))
		}
		pages = append(pages, page)
	}
	for _, page := range pages {
		if page.Relation == proto119.TotalHitsRelation_TOTAL_HITS_RELATION_EXACT {
			require.EqualValues(t, len(ids), page.Total)
		}
	}
	return ids
}

func indexes(t *testing.T, d search.Driver) {
	ctx := t.Context()
	absent := func() {
		_, getIndex := d.GetIndex(ctx, "one")
		_, get := d.Get(ctx, "one", []string{"a"})
		_, remove := d.Delete(ctx, "one", []string{"a"}, wait)
		_, write := d.Put(ctx, "one", []search.Document{document(t, "a", object{})}, wait)
		_, query := d.Search(ctx, "one", search.Query{Limit: 1})
		for i, err := range []error{getIndex, get, remove, write, query, d.DeleteIndex(ctx, "one")} {
			require.Equal(t, codes.NotFound, status.Code(err), "call %d: %v", i, err)
		}
	}
	absent()
	for _, name := range []string{"one", "One"} {
		require.NoError(t, d.CreateIndex(ctx, name, nil))
		put(t, d, name, document(t, name, object{"title": "apple"}))
	}
	require.Equal(t, codes.AlreadyExists, status.Code(d.CreateIndex(ctx, "one", nil)))
	names, err := d.ListIndexes(ctx)
	require.NoError(t, err)
	require.ElementsMatch(t, []string{"one", "One"}, names)
	require.Equal(t, []string{"one"}, find(t, d, "one", search.Query{Text: "apple"}))

	require.NoError(t, d.DeleteIndex(ctx, "one"))
	absent()
	require.NoError(t, d.CreateIndex(ctx, "one", nil))
	require.Empty(t, find(t, d, "one", search.Query{}))
	require.Equal(t, []string{"One"}, find(t, d, "One", search.Query{Text: "apple"}))
}

func model(t *testing.T, d search.Driver) {
	const index = "model"
	ctx, r := t.Context(), rand.New(rand.NewPCG(1, 2))
	word := func() string { return words[r.IntN(len(words))] }
	require.NoError(t, d.CreateIndex(ctx, index, settings))
	stored := map[string]search.Document{}
	for range 80 {
		id, other := fmt.Sprint("a", r.IntN(12)), fmt.Sprint("b", r.IntN(12))
		if r.IntN(4) == 0 {
			_, err := d.Delete(ctx, index, []string{id, other}, wait)
			require.NoError(t, err)
			delete(stored, id)
			delete(stored, other)
		} else {
			for _, id := range []string{id, other} {
				fields := object{"title": word() + " " + word(), "tags": []any{word()}, "by": object{"name": word()}}
				if r.IntN(5) > 0 {
					fields["price"] = float64(r.IntN(30)) / 2
				}
				stored[id] = document(t, id, fields)
			}
			put(t, d, index, stored[id], stored[other])
		}
		info, err := d.GetIndex(ctx, index)
		require.NoError(t, err)
		require.EqualValues(t, len(stored), info.Documents)
		got, err := d.Get(ctx, index, []string{id, "never"})
		require.NoError(t, err)
		if want, ok := stored[id]; ok {
			require.Len(t, got, 1)
			require.JSONEq(t, string(want.Content), string(got[0].Content))
			require.Equal(t, want.Metadata, got[0].Metadata)
		} else {
			require.Empty(t, got)
		}

		q := search.Query{Text: []string{"", word(), word()}[r.IntN(3)], SearchFields: [][][]string{nil, {{"title"}}, {{"by", "name"}, {"tags"}}}[r.IntN(3)]}
		q.Filter, err = filter.Parse([]object{
			nil, nil, {"price": object{"$gte": 5.0}}, {"tags": word()},
			{"$or": []any{object{"by.name": object{"$ne": word()}}, object{"price": object{"$exists": false}}}},
		}[r.IntN(5)])
		require.NoError(t, err)
		if r.IntN(2) == 0 {
			q.Sort = []search.Sort{{Path: []string{"price"}, Descending: r.IntN(2) == 0}}
		}
		compare(t, stored, q, find(t, d, index, q))
	}
}

// compare checks the hits of a query with one word or none.
func compare(t *testing.T, stored map[string]search.Document, q search.Query, got []string) {
	want := slices.DeleteFunc(slices.Collect(maps.Keys(stored)), func(id string) bool {
		fields := stored[id].Fields
		text := fmt.Sprint(fields)
		if q.SearchFields != nil {
			text = ""
			for _, path := range q.SearchFields {
				text += fmt.Sprint(fields[path[0]], " ") // the only nested field has no siblings
			}
		}
		return !q.Filter.Match(fields) || !strings.Contains(text, q.Text)
	})
	require.ElementsMatch(t, want, got, "%+v", q)
	if q.Sort == nil {
		return
	}
	rank := func(id string) float64 {
		price, ok := stored[id].Fields["price"].(float64)
		switch {
		case !ok:
			return 1000
		case q.Sort[0].Descending:
			return -price
		}
		return price
	}
	require.True(t, slices.IsSortedFunc(got, func(a, b string) int { return cmp.Compare(rank(a), rank(b)) }), "%+v", q)
}

func textIsData(t *testing.T, d search.Driver) {
	const index = "text"
	require.NoError(t, d.CreateIndex(t.Context(), index, nil))
	put(t, d, index, document(t, "a", object{"title": "Apple Café"}), document(t, "b", object{"title": "bridge"}))
	for _, text := range []string{"APPLE", "cafe", "apple*", "(apple", "^apple", "apple:*", "'apple", "apple & !", "apple\\", "apple');--"} {
		require.Equal(t, []string{"a"}, find(t, d, index, search.Query{Text: text}), text)
	}
	for _, text := range []string{"hidden", "title", "NOT", "NEAR(", "title:zebra", "zebra\""} {
		require.Empty(t, find(t, d, index, search.Query{Text: text}), text)
	}
}
