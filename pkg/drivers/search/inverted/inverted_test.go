package inverted

import (
	"bytes"
	"context"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/drivers/search/analysis"
)

type memory map[int64][]byte

func (m memory) ReadPages(_ context.Context, numbers []int64) (map[int64][]byte, error) {
	pages := make(map[int64][]byte)
	for _, number := range numbers {
		if page, found := m[number]; found {
			pages[number] = bytes.Clone(page)
		}
	}
	return pages, nil
}

func (m memory) WritePages(_ context.Context, pages map[int64][]byte) error {
	maps.Copy(m, pages)
	return nil
}

func (m memory) DeletePages(_ context.Context, first, end int64) error {
	maps.DeleteFunc(m, func(number int64, _ []byte) bool { return first <= number && number < end })
	return nil
}

func (m memory) open(tb testing.TB) *Index {
	tb.Helper()
	ix, err := Open(tb.Context(), m, analysis.Analyzer{})
	require.NoError(tb, err)
	return ix
}

// bm25 is the textbook formula, for documents with one text of at most 40 words that are their own stems.
func bm25(documents map[int64]map[string]any, words []string) map[int64]float64 {
	texts, total := make(map[int64][]string), 0
	for slot, d := range documents {
		texts[slot] = strings.Fields(d["text"].(string))
		total += len(texts[slot])
	}
	scores := make(map[int64]float64)
	for _, word := range words {
		counts := make(map[int64]float64)
		for slot, text := range texts {
			for _, other := range text {
				if other == word {
					counts[slot]++
				}
			}
		}
		n, df := float64(len(texts)), float64(len(counts))
		for slot, tf := range counts {
			scores[slot] += math.Log(1+(n-df+0.5)/(df+0.5)) * tf * 2.2 / (tf + 1.2*(0.25+0.75*float64(len(texts[slot]))*n/float64(total)))
		}
	}
	return scores
}

func TestScoresAreBM25WhateverTheHistory(t *testing.T) {
	ctx, r := t.Context(), rand.New(rand.NewPCG(1, 2))
	zipf := rand.NewZipf(r, 1.1, 1, 1100)
	text := func(words int) (list []string) {
		for range words {
			list = append(list, string('ꀀ'+rune(zipf.Uint64()))) // a syllable of Yi is no code, and is neither stemmed nor corrected
		}
		return list
	}
	pages, stored := memory{}, make(map[int64]map[string]any)
	for step := range 300 {
		ix := pages.open(t)
		var doomed []int64
		share := []float64{0, 0, 0.01, 0.1, 0.01, 0.4}[r.IntN(6)]
		for _, slot := range slices.Sorted(maps.Keys(stored)) {
			if r.Float64() < share || step == 150 {
				doomed = append(doomed, slot)
				delete(stored, slot)
			}
		}
		added := make([]map[string]any, []int{0, 1, 1, 3, 150}[r.IntN(5)])
		for i := range added {
			added[i] = map[string]any{"text": strings.Join(text(1+r.IntN(40)), " "), "open": r.IntN(3) == 0}
			stored[ix.NextSlot+int64(i)] = added[i]
		}
		require.NoError(t, ix.Update(ctx, doomed, added))

		ix = pages.open(t)
		require.Equal(t, len(stored), ix.Documents())
		require.LessOrEqual(t, len(ix.Segments), 12, "merges keep the segments few")
		used := 1
		for _, s := range ix.Segments {
			used += int(s.end() - s.Page)
		}
		require.Len(t, pages, used, "no page is left behind")

		words := text(1 + r.IntN(5))
		want := bm25(stored, words)
		q := Query{Text: strings.Join(words, " ")}
		if r.IntN(2) == 0 {
			q.Filter = &filter.Expr{Op: filter.In, Path: []string{"open"}, Values: []any{true}}
			maps.DeleteFunc(want, func(slot int64, _ float64) bool { return !q.Filter.Match(stored[slot]) })
		}
		matches, err := ix.Search(ctx, q)
		require.NoError(t, err)
		require.Equal(t, len(want), matches.Len())
		slots, scores, err := matches.Best(ctx, matches.Len())
		require.NoError(t, err)
		for rank, slot := range slots {
			require.InEpsilon(t, want[slot], scores[rank], 1e-4)
			require.True(t, rank == 0 || scores[rank] < scores[rank-1] || scores[rank] == scores[rank-1] && slot > slots[rank-1])
		}
		best, _, err := matches.Best(ctx, 7)
		require.NoError(t, err)
		require.Equal(t, slots[:min(7, len(slots))], best)
	}
}

func TestMergesStayWithinTheirLimits(t *testing.T) {
	full := func(size, documents int) segment { return segment{Bytes: size, Size: documents, Live: documents} }
	for _, c := range []struct {
		segments []segment
		from, to int
	}{
		{[]segment{full(900, 9), full(200, 2), full(100, 1)}, 1, 3},
		{[]segment{full(500, 5), full(200, 2), full(100, 1)}, 0, 3},
		{[]segment{full(5<<20, 9), full(5<<20, 9)}, 0, 0},
		{[]segment{full(900, 9000), full(900, 9000)}, 0, 0},
		{[]segment{{Bytes: 8 << 20, Size: 10, Live: 8}, full(100, 1)}, 0, 1},
	} {
		from, to := nextMerge(c.segments)
		require.Equal(t, []int{c.from, c.to}, []int{from, to}, "%v", c.segments)
	}
}

func TestALaterVersionIsRefused(t *testing.T) {
	_, err := Open(t.Context(), memory{0: []byte(`{"version": 2, "segments": "other"}`)}, analysis.Analyzer{})
	require.ErrorContains(t, err, "upgrade the sidecar")
}

func FuzzDamagedPage(f *testing.F) {
	whole := memory{}
	documents := []map[string]any{{"text": "red shoes", "size": 9.0}, {"text": "red hats"}}
	require.NoError(f, whole.open(f).Update(f.Context(), nil, documents))
	for number := range uint8(3) {
		f.Add(number, whole[int64(number)+1])
		f.Add(number, []byte("\x03red\x00\x00\x02\x09\x01"))
	}
	f.Fuzz(func(t *testing.T, number uint8, page []byte) {
		pages := maps.Clone(whole)
		pages[int64(number%3)+1] = page
		matches, err := pages.open(t).Search(t.Context(), Query{Text: "red shoez 9"})
		if err == nil {
			_, _, err = matches.Best(t.Context(), 10)
		}
		for _, err := range []error{err, pages.open(t).Update(t.Context(), []int64{1}, documents)} {
			if err != nil {
				require.ErrorIs(t, err, errDamaged)
			}
		}
	})
}
