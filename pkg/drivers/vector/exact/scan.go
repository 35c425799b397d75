package exact

import (
	"context"
	"math"
	"slices"
	"sort"

	"github.com/tphakala/simd/f32"

	"github.com/hyperdapr/dapr/pkg/blocks/vector"
)

// stride is how many records are ranked between two checks of the context.
const stride = 1024

// Search is a batch of queries with a snapshot of their collection.
type Search struct {
	snapshot table
	queries  []vector.Query
	results  []vector.Result
}

// Prepare returns the search for queries. It does not scan, so the caller can hold a lock.
func (c *Collection) Prepare(queries []vector.Query) *Search {
	s := &Search{snapshot: c.table}
	for _, given := range queries {
		q, err := c.Resolve(given, func(id string) []float32 {
			r, _ := c.Get(id)
			return r.Values
		})
		s.queries = append(s.queries, q)
		s.results = append(s.results, vector.Result{Metric: q.Metric, Err: err})
	}
	return s
}

// Run does the work of vector.Driver's method Query. It needs no lock, and sees no write that followed Prepare.
func (s *Search) Run(ctx context.Context) (_ []vector.Result, err error) {
	for i, q := range s.queries {
		if s.results[i].Err != nil {
			continue
		}
		if s.results[i].Matches, err = s.snapshot.scan(ctx, q); err != nil {
			return nil, err
		}
	}
	return s.results, nil
}

type candidate struct {
	rank   float32 // higher is closer
	record *entry
}

func (c candidate) beats(other candidate) bool {
	return c.rank > other.rank || c.rank == other.rank && c.record.ID < other.record.ID
}

// scan returns the closest records for a resolved query. It evaluates the filter only for those that are close enough.
func (t *table) scan(ctx context.Context, q vector.Query) ([]vector.Match, error) {
	best := make([]candidate, 0, q.TopK+1) // the closest is first
	buffer := make([]float32, min(stride, len(t.entries)))
	for start := 0; start < len(t.entries); start += stride {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		ranks := buffer[:min(stride, len(t.entries)-start)]
		t.rank(ranks, start, q)
		for i, rank := range ranks {
			next := candidate{rank, t.entries[start+i]}
			if len(best) == q.TopK && !next.beats(best[q.TopK-1]) {
				continue
			}
			hasNoScore := q.Metric == vector.Cosine && t.norms[start+i] < vector.MinCosineNorm
			if hasNoScore || !t.has(next.record) || !q.Filter.Match(next.record.Metadata) {
				continue
			}
			at := sort.Search(len(best), func(j int) bool { return next.beats(best[j]) })
			best = slices.Insert(best, at, next)
			best = best[:min(len(best), q.TopK)]
		}
	}
	matches := make([]vector.Match, len(best))
	for i, found := range best {
		matches[i] = vector.Match{Record: found.record.Record, Score: score(q.Metric, q.Values, found.record.Values)}
	}
	return matches, nil
}

// rank fills ranks for the records from start on.
func (t *table) rank(ranks []float32, start int, q vector.Query) {
	rows := t.values[start : start+len(ranks)]
	if q.Metric == vector.Euclidean {
		for i, row := range rows {
			ranks[i] = -f32.EuclideanDistance(row, q.Values)
		}
		return
	}
	f32.DotProductBatch(ranks, rows, q.Values)
	if q.Metric == vector.Cosine {
		for i := range ranks {
			ranks[i] /= max(t.norms[start+i], vector.MinCosineNorm)
		}
	}
}

// score computes with 64 bits, so that a vector's cosine similarity to itself is 1 and passes that threshold.
func score(metric vector.Metric, a, b []float32) float64 {
	var ab, aa, bb, squares float64
	for i := range a {
		x, y := float64(a[i]), float64(b[i])
		ab += x * y
		aa += x * x
		bb += y * y
		squares += (x - y) * (x - y)
	}
	switch metric {
	case vector.Cosine:
		return max(-1, min(1, ab/math.Sqrt(aa*bb)))
	case vector.Euclidean:
		return math.Sqrt(squares)
	}
	return ab
}
