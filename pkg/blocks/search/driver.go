package search

import (
	"context"
	"io"

	"github.com/dapr/components-contrib/metadata"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// Drivers lists the compiled-in drivers of search stores.
var Drivers component.Registry[Driver]

// Driver is a search engine. Package searchtest checks this contract.
//
// The block calls Init once, and then the other methods concurrently, with requests that it has checked against its
// limits. It may repeat a call, so a driver does not change its arguments. An error that has a gRPC status reaches the
// app with that code and its details. Each method with an index returns ErrNoIndex if that does not exist, unless it
// only queues a write.
type Driver interface {
	io.Closer
	Init(ctx context.Context, base metadata.Base) error

	// CreateIndex returns ErrIndexExists, or returns when the index can be used. The settings depend on the driver.
	CreateIndex(ctx context.Context, index string, settings map[string]string) error
	GetIndex(ctx context.Context, index string) (Index, error)
	// ListIndexes returns the names in any order.
	ListIndexes(ctx context.Context) ([]string, error)
	// DeleteIndex deletes an index with its documents.
	DeleteIndex(ctx context.Context, index string) error

	// Put adds or replaces documents. There is at least one, and their IDs differ.
	Put(ctx context.Context, index string, documents []Document, w retrieval.Write) (Written, error)
	// Get returns those of the documents that exist, in any order.
	Get(ctx context.Context, index string, ids []string) ([]Document, error)
	// Delete deletes those of the documents that exist. There is at least one ID.
	Delete(ctx context.Context, index string, ids []string, w retrieval.Write) (Written, error)
	// DeleteMatching deletes the documents that pass a filter, which is not nil. It may delete a part and set
	// Written.More. Then the block calls it again, with a new timeout.
	DeleteMatching(ctx context.Context, index string, f *filter.Expr, w retrieval.Write) (Written, error)
	// List returns at most limit whole documents, and the cursor of the next page. The cursor is empty at the start and
	// at the end. A document that does not change during a listing appears exactly once.
	List(ctx context.Context, index, cursor string, limit int) (documents []Document, next string, err error)
	// Search returns one page. While the index does not change, the same query has the same order.
	Search(ctx context.Context, index string, q Query) (Page, error)
}

// ErrNoIndex returns the error for an index that does not exist.
func ErrNoIndex(index string) error {
	return status.Errorf(codes.NotFound, "the index %q does not exist: create it first", index)
}

// ErrIndexExists returns the error for creating an index again.
func ErrIndexExists(index string) error {
	return status.Errorf(codes.AlreadyExists, "the index %q already exists", index)
}

// Index describes an index.
type Index struct {
	Documents  uint64
	Properties map[string]string
}

// Document is what an index has under one ID.
type Document struct {
	ID string
	// Content is a JSON object. A driver returns the same JSON value, and may change its spelling.
	Content []byte
	// Metadata is returned as it is, and is never searched.
	Metadata map[string]string
	// Fields is the decoded Content. It is set for Put, and a driver does not return it.
	Fields map[string]any
}

// Written is the result of a write.
type Written struct {
	// Queued says that the engine has accepted the write, but may not have applied it yet.
	Queued bool
	// Failed has the errors of the documents that were refused, by ID. They may have a gRPC status.
	Failed map[string]error
	// More says that DeleteMatching has deleted only a part of the matching documents, so the block calls it again.
	More bool
	// Resume is passed to that call as retrieval.Write.Resume. It may be empty.
	Resume string
}

// Query selects a page of documents. Without Text and Native, all that pass the filter match.
type Query struct {
	// Text is the user's text. It is never syntax.
	Text string
	// Native is a query in the engine's own form, or nil. A driver without one returns InvalidArgument.
	Native map[string]any
	// Filter may be nil.
	Filter *filter.Expr
	// SearchFields are the paths, with all that is below them, in which Text is searched. Empty means all fields.
	SearchFields [][]string
	// Sort comes before relevance. In both directions, numbers come before strings, and missing values last.
	Sort []Sort
	// HighlightFields are the paths for Hit.Highlights.
	HighlightFields [][]string
	// Offset is the number of hits to skip, and Limit the most to return, at least 1.
	Offset, Limit int
}

// Sort orders hits by a field.
type Sort struct {
	Path       []string
	Descending bool
}

// Page is the result of a Query.
type Page struct {
	Hits []Hit
	// More says that there are hits after these.
	More bool
	// Total counts the hits of all pages, as exactly as Relation says. It is unknown if Relation is unspecified.
	Total    uint64
	Relation proto119.TotalHitsRelation
}

// Hit is a matching document with its whole content. The block removes what the app has not asked for.
type Hit struct {
	Document
	// Score is higher for a better match.
	Score float64
	// Highlights has the text of fields by their dotted names, with <em> around the matches.
	Highlights map[string]string
}
