package vector

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/storeapi"
)

// The limits of requests, which are the same for every driver.
const (
	// MaxDimensions is what pgvector can store.
	MaxDimensions = 16000
	// MaxNameBytes limits the name of a collection.
	MaxNameBytes = 255
	// MaxIDBytes limits the ID of a record.
	MaxIDBytes = 512
	// MaxRecords limits the records or IDs of a request.
	MaxRecords = 10000
	// MaxTopK limits the matches of a query.
	MaxTopK = 1000
	// MaxQueries limits the queries of a batch.
	MaxQueries = 100
	// MaxResponseBytes limits the records of a response.
	MaxResponseBytes = 64 << 20

	defaultTopK = 10
)

// ResponseSize adds up the records of one response. A driver that reads them from a database stops with its error.
type ResponseSize int

// Add returns an error once the sum is over MaxResponseBytes.
func (s *ResponseSize) Add(bytes int) error {
	if *s += ResponseSize(bytes); *s > MaxResponseBytes {
		return status.Errorf(codes.OutOfRange, "the response would be larger than %d MiB: ask for fewer records, or leave out values and payloads", MaxResponseBytes>>20)
	}
	return nil
}

// checkMetric accepts 0, which selects a default.
func checkMetric(field string, metric Metric) *storeapi.Mistake {
	if metric < 0 || metric > Euclidean {
		return storeapi.Mistakef(field, "the metric %d is unknown: use %v, %v or %v", metric, Cosine, DotProduct, Euclidean)
	}
	return nil
}
