package vector

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
)

// The limits of requests, which are the same for every driver.
const (
	// MaxDimensions is what pgvector can store.
	MaxDimensions = 16000
	// maxNameBytes limits the name of a collection.
	maxNameBytes = 255
	// maxIDBytes limits the ID of a record.
	maxIDBytes = 512
	// maxRecords limits the records or IDs of a request.
	maxRecords = 10000
	// MaxTopK limits the matches of a query.
	MaxTopK = 1000
	// maxQueries limits the queries of a batch.
	maxQueries = 100
	// maxResponseBytes limits the records of a response.
	maxResponseBytes = 64 << 20

	defaultTopK = 10
)

// ResponseSize adds up the records of one response. A driver that reads them from a database stops with its error.
type ResponseSize int

// Add returns an error once the sum is over the limit of a response, 64 MiB.
func (s *ResponseSize) Add(bytes int) error {
	if *s += ResponseSize(bytes); *s > maxResponseBytes {
		return status.Errorf(codes.OutOfRange, "the response would be larger than %d MiB: ask for fewer records, or leave out values and payloads", maxResponseBytes>>20)
	}
	return nil
}

// checkMetric accepts 0, which selects a default.
func checkMetric(field string, metric Metric) *retrieval.Mistake {
	if metric < 0 || metric > Euclidean {
		return retrieval.Mistakef(field, "the metric %d is unknown: use %v, %v or %v", metric, Cosine, DotProduct, Euclidean)
	}
	return nil
}
