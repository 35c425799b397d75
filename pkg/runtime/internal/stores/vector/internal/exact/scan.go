package exact

import (
	"context"
	"math"
	"slices"
	"sort"

	"github.com/tphakala/simd/f32"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/vector"
)

// stride is how many records are ranked between two checks of the context.
const stride = 1024

type candidate struct {
	rank   float32 // higher is closer
	record *vector.Record
}

func (c candidate) beats(other candidate) bool {
	return c.rank > other.rank || c.rank == other.rank && c.record.ID < other.record.ID
}

// scan returns the closest records for a resolved query. It evaluates the filter only for those that are close enough.
func (c *Collection) scan(ctx context.Context, q vector.Query) ([]vector.Match, error) {
	best := make([]candidate, 0, q.TopK+1) // the closest is first
	buffer := make([]float32, min(stride, c.Len()))
	for start := 0; start < c.Len(); start += stride {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		ranks := buffer[:min(stride, c.Len()-start)]
		c.rank(ranks, start, q)
		for i, rank := range ranks {
			next := candidate{rank, &c.records[start+i]}
			if len(best) == q.TopK && !next.beats(best[q.TopK-1]) {
				continue
			}
			hasNoScore := q.Metric == vector.Cosine && c.norms[start+i] < vector.MinCosineNorm
			if hasNoScore || !q.Filter.Match(next.record.Metadata) {
				continue
			}
			at := sort.Search(len(best), func(j int) bool { return next.beats(best[j]) })
			best = slices.Insert(best, at, next)
			best = best[:min(len(best), q.TopK)]
		}
	}
	matches := make([]vector.Match, len(best))
	for i, found := range best {
		matches[i] = vector.Match{Record: *found.record, Score: score(q.Metric, q.Values, found.record.Values)}
	}
	return matches, nil
}

// rank fills ranks for the records from start on.
func (c *Collection) rank(ranks []float32, start int, q vector.Query) {
	rows := c.values[start : start+len(ranks)]
	if q.Metric == vector.Euclidean {
		for i, row := range rows {
			ranks[i] = -f32.EuclideanDistance(row, q.Values)
		}
		return
	}
	f32.DotProductBatch(ranks, rows, q.Values)
	if q.Metric == vector.Cosine {
		for i := range ranks {
			ranks[i] /= max(c.norms[start+i], vector.MinCosineNorm)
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
