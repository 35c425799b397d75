package inverted

import (
	"cmp"
	"context"
	"slices"
	"sort"
)

// Matches are the documents that match a query's text and can pass its filter. They are valid during the transaction.
type Matches struct {
	// Filtered says that all matches pass the filter. Otherwise the caller must apply it.
	Filtered bool
	// Unrestricted says that the query has no text, and that the index cannot narrow its filter.
	Unrestricted bool
	// Incomplete says that a limit has left out replacements of a word, so that more documents may match.
	Incomplete bool
	// Stems holds the stems of the query's words and of their replacements, and the keys of its codes, for highlights.
	Stems map[string]bool

	from      *reader
	documents []int32
	scores    []float32 // of all documents
}

// Len returns the number of matches.
func (m *Matches) Len() int { return len(m.documents) }

// Best returns the slots and the scores of up to n matches, by descending score and then in the order of their writes.
func (m *Matches) Best(ctx context.Context, n int) (slots []int64, scores []float64, _ error) {
	best := m.top(min(n, m.Len()))
	r := m.from
	segmentOf := func(document int32) int {
		return sort.Search(len(r.bases), func(i int) bool { return r.bases[i] > document }) - 1
	}
	slotsOf := make(map[int][]int64)
	var numbers []int64
	for _, document := range best {
		i := segmentOf(document)
		if _, found := slotsOf[i]; !found {
			slotsOf[i] = nil
			numbers = append(numbers, r.Segments[i].slotsPage())
		}
	}
	pages, err := r.read(ctx, numbers)
	if err != nil {
		return nil, nil, err
	}
	for i := range slotsOf {
		if slotsOf[i], err = r.Segments[i].decodeSlots(pages[r.Segments[i].slotsPage()]); err != nil {
			return nil, nil, err
		}
	}
	slots = make([]int64, len(best))
	scores = make([]float64, len(best))
	for rank, document := range best {
		i := segmentOf(document)
		slots[rank] = slotsOf[i][document-r.bases[i]]
		scores[rank] = float64(m.scores[document])
	}
	return slots, scores, nil
}

// top sorts only the candidates that beat the nth best so far.
func (m *Matches) top(n int) []int32 {
	byRank := func(a, b int32) int { return cmp.Or(cmp.Compare(m.scores[b], m.scores[a]), cmp.Compare(a, b)) }
	var best []int32
	var threshold float32
	for _, document := range m.documents {
		if m.scores[document] < threshold {
			continue
		}
		if best = append(best, document); len(best) == 2*n {
			slices.SortFunc(best, byRank)
			best = best[:n]
			threshold = m.scores[best[n-1]]
		}
	}
	slices.SortFunc(best, byRank)
	return best[:n]
}
