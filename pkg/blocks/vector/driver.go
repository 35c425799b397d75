package vector

import (
	"context"
	"io"

	"github.com/dapr/components-contrib/metadata"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// Drivers lists the compiled-in drivers of vector stores.
var Drivers component.Registry[Driver]

// Driver is a vector store. The Block calls its methods concurrently, and they may block until their context ends.
//
// The Block has checked everything that does not depend on the collection: names, IDs, limits, metadata and filters.
// The driver checks vectors with the methods of Shape. It may keep the slices and maps that it gets, and nobody changes
// those that it returns.
//
// An error with a gRPC status reaches the app with that code, and any other one as Internal. Every method that names a
// collection returns NotFound if that does not exist. Close must also work after a failed Init.
type Driver interface {
	io.Closer
	// Init reads the component's settings.
	Init(ctx context.Context, settings metadata.Base) error
	// CreateCollection returns AlreadyExists if the name is taken. settings are the request's metadata.
	CreateCollection(ctx context.Context, name string, shape Shape, settings map[string]string) error
	// GetCollection describes a collection.
	GetCollection(ctx context.Context, name string) (Info, error)
	// ListCollections returns the names in any order.
	ListCollections(ctx context.Context) ([]string, error)
	// DeleteCollection also deletes the records.
	DeleteCollection(ctx context.Context, name string) error
	// Upsert writes the records that Shape.Accept lets pass. There is at least one, and their IDs are distinct.
	Upsert(ctx context.Context, collection string, records []Record, w retrieval.Write) (Written, error)
	// Delete ignores the IDs that do not exist.
	Delete(ctx context.Context, collection string, ids []string, w retrieval.Write) (Written, error)
	// DeleteMatching deletes the records that pass a filter, which is not nil. It may delete a part and set
	// Written.More. Then the Block calls it again, with a new timeout.
	DeleteMatching(ctx context.Context, collection string, f *filter.Expr, w retrieval.Write) (Written, error)
	// List returns at most limit whole records, and the cursor of the next page. The cursor is empty at the start and
	// at the end. A record that does not change during a listing appears exactly once.
	List(ctx context.Context, collection, cursor string, limit int) (records []Record, next string, err error)
	// Get returns the records that exist, in any order. The IDs are distinct. Without withValues, it may leave out Values.
	Get(ctx context.Context, collection string, ids []string, withValues bool) ([]Record, error)
	// Query returns one result for each query, in their order. There is at least one.
	Query(ctx context.Context, collection string, queries []Query) ([]Result, error)
}

// Record is a vector with what is stored beside it.
type Record struct {
	ID     string
	Values []float32
	// Payload and Metadata are nil if the app has not set them, which differs from empty.
	Payload []byte
	// Metadata is a JSON object as encoding/json decodes it.
	Metadata map[string]any
}

// Info describes a collection.
type Info struct {
	Shape
	// Records may be an estimate.
	Records uint64
	// Properties are the driver's own. They may be nil.
	Properties map[string]string
}

// Written is the outcome of a write.
type Written struct {
	// Queued says that the store has accepted the write, and will apply it later.
	Queued bool
	Failed []Failure
	// More says that DeleteMatching has deleted only a part of the matching records, so the Block calls it again.
	More bool
	// Resume is where that call goes on. The Block must pass it as retrieval.Write.Resume, because a part of a large
	// collection may have no matching record.
	Resume string
}

// Failure is a record that was not written. Err has a gRPC status.
type Failure struct {
	ID  string
	Err error
}

// Query asks for the closest records that pass a filter. Shape.Resolve completes it.
type Query struct {
	// Either Values or ByID is set. The record ByID matches like any other, unless the product leaves it out.
	Values []float32
	ByID   string
	// TopK is from 1 to MaxTopK.
	TopK int
	// Filter may be nil.
	Filter *filter.Expr
	// Metric is 0 for that of the collection. Under Cosine, a zero vector matches no query.
	Metric Metric
	// Without these, the driver may leave out Values and Payload.
	WithValues, WithPayload bool
}

// Result responds to one query.
type Result struct {
	// Metric is the distance metric by which the matches were scored.
	Metric Metric
	// Matches may have any order. The Block sorts them, and applies the score threshold.
	Matches []Match
	// Err is a mistake in this query alone. It has a gRPC status.
	Err error
}

// Match is a record with its score, on the scale of the metric.
type Match struct {
	Record
	Score float64
}

// NoCollection returns the error for a collection that does not exist.
func NoCollection(name string) error {
	return status.Errorf(codes.NotFound, "the collection %q does not exist: create it first", name)
}

// CollectionExists returns the error for a name that is taken.
func CollectionExists(name string) error {
	return status.Errorf(codes.AlreadyExists, "the collection %q already exists", name)
}
