package searchtest

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// Older is a sidecar that knows only the first format, and has one index.
type Older interface {
	Create(t *testing.T, index string)
	Drop(t *testing.T)
	// Write gives each ID a text of one word, or deletes it if that is empty.
	Write(t *testing.T, words map[string]string)
	// Count returns how many documents a query for a word finds.
	Count(t *testing.T, word string) int
	// Rows counts those of all indexes, documents and pages.
	Rows(t *testing.T) int
}

// RunRebuild tests that an older sidecar and the drivers that open returns always find each other's writes, while the
// drivers rebuild the index and are closed in the middle of that.
func RunRebuild(t *testing.T, older Older, open func() search.Driver) {
	const index, count = "old", 4500
	ctx, r := t.Context(), rand.New(rand.NewPCG(5, 6))
	plurals := []string{"invoices", "refunds", "orders"}
	stored := make(map[string]string)
	change := func(size int) map[string]string {
		changes := make(map[string]string)
		for range size {
			id := fmt.Sprint(r.IntN(count))
			changes[id] = append(plurals, "")[r.IntN(len(plurals)+1)]
			stored[id] = changes[id]
		}
		return changes
	}
	counted := func(word string) (n int) {
		for _, other := range stored {
			if other == word {
				n++
			}
		}
		return n
	}
	var d search.Driver
	check := func(text, word string) {
		page, err := d.Search(ctx, index, search.Query{Text: text, Limit: count, HighlightFields: [][]string{{"text"}}})
		require.NoError(t, err)
		require.Len(t, page.Hits, counted(word), text)
		for _, hit := range page.Hits {
			require.Equal(t, "<em>"+stored[hit.ID]+"</em>", hit.Highlights["text"])
		}
		require.Equal(t, counted(word), older.Count(t, word))
	}
	rebuilding := func() bool {
		info, err := d.GetIndex(ctx, index)
		require.NoError(t, err)
		require.EqualValues(t, len(stored)-counted(""), info.Documents)
		return info.Properties["dapr.rebuild"] != ""
	}
	older.Create(t, index)
	older.Write(t, change(2*count))
	d = open()
	defer func() { require.NoError(t, d.Close()) }()
	require.True(t, rebuilding())
	for round := range 12 {
		word := plurals[round%len(plurals)]
		check(word, word)
		older.Write(t, change([]int{3, 3, 400}[round%3]))
		check(word, word)
		for id, word := range change(3) {
			if word == "" {
				_, err := d.Delete(ctx, index, []string{id}, wait)
				require.NoError(t, err)
			} else {
				put(t, d, index, document(t, id, object{"text": word}))
			}
		}
		if round < 3 {
			require.NoError(t, d.Close())
			d = open()
		}
	}
	eventually.True(t, func() bool { return !rebuilding() }, "the rebuild ends")
	older.Write(t, change(5))
	check("invoice", "invoices")

	older.Write(t, change(400))
	deleteMatching(t, d, index, &filter.Expr{Op: filter.In, Path: []string{"text"}, Values: []any{"orders"}})
	require.Zero(t, older.Count(t, "orders"))
	require.Equal(t, counted("refunds"), older.Count(t, "refunds"))

	older.Write(t, change(count))
	require.NoError(t, d.DeleteIndex(ctx, index))
	require.NoError(t, d.Close())
	require.Positive(t, older.Rows(t), "a large index is emptied in the background")
	d = open()
	names, err := d.ListIndexes(ctx)
	require.NoError(t, err)
	require.Empty(t, names)
	eventually.True(t, func() bool { return older.Rows(t) == 0 }, "the next sidecar finishes the deletion")

	older.Create(t, index)
	stored = map[string]string{"old": "invoices"}
	older.Write(t, stored)
	check("invoice", "invoices")
	older.Drop(t)
	require.Zero(t, older.Rows(t))
	older.Create(t, index)
	stored = map[string]string{"new": "invoices"}
	older.Write(t, stored)
	check("invoice", "invoices")
}

// RunRevision tests the rebuild of an inverted index of the first revision. rewrite applies a change to all pages.
func RunRevision(t *testing.T, d search.Driver, rewrite func(change func(page string) string)) {
	const index, count = "revised", 1200
	require.NoError(t, d.CreateIndex(t.Context(), index, nil))
	var documents []search.Document
	for i := range count {
		documents = append(documents, document(t, fmt.Sprint(i), object{"text": fmt.Sprint("invoices 2023 ", i), "lines": []any{object{"kept": i > 0}}}))
	}
	put(t, d, index, documents...)
	// This hides the manifest's revision, and the keys of the revision, of values in arrays and of codes, by their lengths and marks.
	rewrite(strings.NewReplacer(`"revision":2,`, "", "\x02!2\x00", "\x02?2\x00", "\x0d[", "\x0d?", "\x09~", "\x09?").Replace)

	deleteMatching(t, d, index, parse(t, object{"lines.kept": false}))
	eventually.True(t, func() bool {
		page, err := d.Search(t.Context(), index, search.Query{Text: "invoice", Limit: 1})
		require.NoError(t, err)
		require.EqualValues(t, count-1, page.Total)
		info, err := d.GetIndex(t.Context(), index)
		require.NoError(t, err)
		return info.Properties["dapr.rebuild"] == ""
	}, "the rebuild ends")
	require.Equal(t, []string{"1199"}, find(t, d, index, search.Query{Text: "20231199"}))
	require.Empty(t, find(t, d, index, search.Query{Filter: parse(t, object{"lines.kept": object{"$ne": true}})}))
}
