// Package sqlsearch is the search driver on top of a SQL database. The drivers for SQLite and PostgreSQL only provide
// the statements, so both find the same documents with the same scores.
//
// The documents are the truth. Triggers note each changed document, whichever sidecar writes it, and catchUp brings the
// inverted index up to date from those notes. A write does that in its own transaction.
package sqlsearch

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/drivers/search/inverted"
)

// These are the versions of a store's tables. Version 1 also has the tokens of package legacy, so older sidecars can
// share it. A store keeps the version with which it was created.
const (
	LegacyVersion = 1
	Version       = 2
)

// Database has the indexes. A transaction may call do more than once, or returns search.ErrNoIndex.
type Database interface {
	// Names returns those of all indexes.
	Names(ctx context.Context) ([]string, error)
	// Read calls do with a snapshot.
	Read(ctx context.Context, index string, do func(Tables) error) error
	// Write commits unless do fails. Only one Write at a time runs on an index, in all sidecars.
	Write(ctx context.Context, index string, do func(Tables) error) error
}

// Info describes an index and its store.
type Info struct {
	// Properties is what Properties has returned.
	Properties []byte
	Version    int
	// LegacyOnly says that the tables of the inverted index could not be created.
	LegacyOnly bool
}

// Each is called for each row of a result. Its error ends the statement, and is returned.
type Each = func(Row) error

// Row is a row of a result.
type Row interface{ Scan(columns ...any) error }

// Tables accesses one index, in a transaction. A row of a document begins with the columns id, content and metadata.
type Tables interface {
	inverted.Pages

	Info() Info
	Rename(ctx context.Context, name string) error
	// Shed deletes up to limit rows of each table of the inverted index, and reports whether it has found any.
	Shed(ctx context.Context, limit int) (bool, error)
	// Drop deletes the index with all that it has.
	Drop(ctx context.Context) error

	// Put adds or replaces documents, and returns the errors of those that it refuses.
	Put(ctx context.Context, documents []search.Document) (failed map[string]error, _ error)
	// Delete deletes documents. f is nil, or a filter that they have passed in this transaction, and must still pass.
	Delete(ctx context.Context, ids []string, f *filter.Expr) error
	Get(ctx context.Context, ids []string, do Each) error
	// List returns the documents after a cursor, each followed by its own cursor. It may end with the first one that
	// begins after that many bytes of content.
	List(ctx context.Context, cursor string, limit, bytes int, do Each) error
	// Examine returns the ID, the cursor and the result of s.Filter for the documents in s.Slots, or else after a cursor.
	Examine(ctx context.Context, s Selection, cursor string, do Each) error
	// Select returns documents, each followed by its position in s.Slots from 0, or by its score for s.Words.
	Select(ctx context.Context, s Selection, do Each) error
	// Count returns how many documents Select would return without an offset. A Limit of 0 counts all.
	Count(ctx context.Context, s Selection) (int, error)

	// Watch makes sure that the changes of this index are noted from now on.
	Watch(ctx context.Context) error
	// Changes returns the oldest notes: a number, the document's ID, and its content, which is NULL if it is deleted.
	// It may stop early once the content exceeds bytes.
	Changes(ctx context.Context, limit, bytes int, do Each) error
	// HasChanges reports whether there is a note.
	HasChanges(ctx context.Context) (bool, error)
	// Forget deletes notes by their numbers.
	Forget(ctx context.Context, numbers []int64) error
	// Release takes the slots from those of the IDs that have one, and returns them.
	Release(ctx context.Context, ids []string) ([]int64, error)
	// Assign gives consecutive slots to IDs without one.
	Assign(ctx context.Context, ids []string, first int64) error
}

// Selection is a query for the documents that pass a filter. At most one of Slots and Words is set.
type Selection struct {
	// Slots restrict the documents, unless they are nil. They also order the result, after Sort.
	Slots []int64
	// Words are legacy tokens, of which a document must have one in Fields. Their score orders the result, after Sort.
	Words  []string
	Fields [][]string

	Filter        *filter.Expr
	Sort          []search.Sort
	Offset, Limit int
}
