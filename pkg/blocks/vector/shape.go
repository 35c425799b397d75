package vector

import (
	"cmp"
	"math"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// Metric says how two vectors are compared.
type Metric = proto119.DistanceMetric

// The metrics. A higher score is closer, except under Euclidean.
const (
	Cosine     = proto119.DistanceMetric_DISTANCE_METRIC_COSINE
	DotProduct = proto119.DistanceMetric_DISTANCE_METRIC_DOT_PRODUCT
	Euclidean  = proto119.DistanceMetric_DISTANCE_METRIC_EUCLIDEAN
)

// Stores compute with 32-bit floats. Between these Euclidean norms, no product of two vectors overflows or vanishes.
const (
	// maxNorm applies to every vector.
	maxNorm = 1e15
	// MinCosineNorm applies under Cosine. A shorter vector counts as zero.
	MinCosineNorm = 1e-15
)

// Shape is what the vectors of a collection have in common. Only a driver knows it for sure, because another sidecar
// may replace the collection. So the driver calls its methods, with what it has just read.
type Shape struct {
	// Dimensions is from 1 to MaxDimensions.
	Dimensions int
	// Metric is one of the three constants.
	Metric Metric
}

// Accept returns the records that fit the collection, and the failures of the others.
func (s Shape) Accept(records []Record) (valid []Record, failed []Failure) {
	for _, r := range records {
		if err := s.check(r.Values, s.Metric); err != nil {
			failed = append(failed, Failure{ID: r.ID, Err: err})
			continue
		}
		valid = append(valid, r)
	}
	return valid, failed
}

// Resolve returns the query with a Metric and with Values that fit the collection. For a query by ID, it calls stored,
// which returns the values of that record, or nil if there is none.
func (s Shape) Resolve(q Query, stored func(id string) []float32) (Query, error) {
	q.Metric = cmp.Or(q.Metric, s.Metric)
	if q.ByID != "" {
		if q.Values = stored(q.ByID); q.Values == nil {
			return q, status.Errorf(codes.NotFound, "the collection has no record %q to query by", q.ByID)
		}
	}
	return q, s.check(q.Values, q.Metric)
}

func (s Shape) check(values []float32, metric Metric) error {
	if len(values) != s.Dimensions {
		return status.Errorf(codes.InvalidArgument, "the vector has %d values, but the collection has %d dimensions: use the same embedding model for all its vectors",
			len(values), s.Dimensions)
	}
	switch norm := Norm(values); {
	case !isFinite(norm):
		i := slices.IndexFunc(values, func(v float32) bool { return !isFinite(float64(v)) })
		return status.Errorf(codes.InvalidArgument, "values[%d] is %v: every value must be a finite number", i, values[i])
	case norm > maxNorm:
		return status.Errorf(codes.InvalidArgument, "the vector's norm is %g, and the limit is %g: scale the vector down", norm, maxNorm)
	case norm < MinCosineNorm && metric == Cosine:
		return status.Errorf(codes.InvalidArgument, "a zero vector has no cosine similarity: give it a norm of at least %g, or use another metric", MinCosineNorm)
	}
	return nil
}

// Norm returns the Euclidean length of a vector.
func Norm(values []float32) float64 {
	var sum float64
	for _, v := range values {
		sum += float64(v) * float64(v)
	}
	return math.Sqrt(sum)
}

func isFinite(v float64) bool { return !math.IsNaN(v) && !math.IsInf(v, 0) }

// compareScores is negative if the score a is closer than b.
func compareScores(metric Metric, a, b float64) int {
	if metric == Euclidean {
		return cmp.Compare(a, b)
	}
	return cmp.Compare(b, a)
}
