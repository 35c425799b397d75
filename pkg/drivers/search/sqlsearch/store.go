package sqlsearch

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
)

const (
	// maxResultBytes limits the documents that one call reads.
	maxResultBytes = 64 << 20
	// pageBytes is where a page of a listing ends early.
	pageBytes = 2 << 20
)

// errEnough ends a statement whose other rows are not needed.
var errEnough = errors.New("enough rows")

func ignoreEnough(err error) error {
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// Store has the methods of search.Driver but Init, Close and CreateIndex.
type Store struct {
	// MatchAll makes a query match only the documents that have all of its words. Set it before the first call.
	MatchAll bool

	db         Database
	log        *slog.Logger
	background background
	// resumed says that a write has looked for the deletions that an earlier sidecar has left.
	resumed atomic.Bool
}

// New returns the store of a database. The caller must call Stop before it closes that.
func New(db Database, log *slog.Logger) *Store { return &Store{db: db, log: log} }

// reader reads the documents of one call. The zero value is ready for use.
type reader struct{ bytes int }

// scan reads a document, and then the columns for more.
func (r *reader) scan(row Row, more ...any) (d search.Document, err error) {
	var metadata []byte
	if err := row.Scan(append([]any{&d.ID, &d.Content, &metadata}, more...)...); err != nil {
		return d, err
	}
	if r.bytes += len(d.Content) + len(metadata); r.bytes > maxResultBytes {
		return d, status.Errorf(codes.OutOfRange, "the documents have more than %d MiB: ask for fewer at once", maxResultBytes>>20)
	}
	err = json.Unmarshal(metadata, &d.Metadata)
	return d, err
}

// GetIndex implements search.Driver. It starts a rebuild that is due, and reports its progress.
func (s *Store) GetIndex(ctx context.Context, index string) (info search.Index, err error) {
	var rebuild string
	err = s.db.Read(ctx, index, func(t Tables) error {
		info = search.Index{Properties: make(map[string]string)}
		if err := json.Unmarshal(t.Info().Properties, &info.Properties); err != nil {
			return err
		}
		ix, current, err := open(ctx, t)
		if err != nil {
			return err
		}
		if rebuild, err = describeRebuild(ctx, ix, current); err != nil {
			return err
		}
		var count int
		if current {
			count = ix.Documents()
		} else {
			count, err = t.Count(ctx, Selection{})
		}
		info.Documents = uint64(count)
		return err
	})
	if err == nil && rebuild != "" {
		s.maintain(ctx, index)
		if info.Properties == nil { // they are stored as null
			info.Properties = make(map[string]string)
		}
		info.Properties[rebuildProperty] = rebuild + s.background.describeFailure(index)
	}
	return info, err
}

// write runs a change of about that many documents and bytes, and indexes it in the same transaction.
func (s *Store) write(ctx context.Context, index string, documents, bytes int, change func(Tables) error) error {
	if !s.resumed.Load() {
		_, err := s.ListIndexes(ctx)
		s.resumed.Store(err == nil)
	}
	var current bool
	err := s.db.Write(ctx, index, func(t Tables) (err error) {
		if err := change(t); err != nil {
			return err
		}
		if current = t.Info().LegacyOnly; !current {
			// SQLite notes a replaced document twice.
			current, err = catchUp(ctx, t, budget{documents: 2*documents + inline.documents, bytes: 2*bytes + inline.bytes})
		}
		return err
	})
	if err == nil && !current {
		s.maintain(ctx, index)
	}
	return err
}

// Put implements search.Driver.
func (s *Store) Put(ctx context.Context, index string, documents []search.Document, _ retrieval.Write) (written search.Written, err error) {
	bytes := 0
	for _, d := range documents {
		bytes += len(d.Content)
	}
	err = s.write(ctx, index, len(documents), bytes, func(t Tables) (err error) {
		written.Failed, err = t.Put(ctx, documents)
		return err
	})
	return written, err
}

// Get implements search.Driver.
func (s *Store) Get(ctx context.Context, index string, ids []string) (documents []search.Document, err error) {
	err = s.db.Read(ctx, index, func(t Tables) error {
		var r reader
		documents = nil
		return t.Get(ctx, ids, func(row Row) error {
			d, err := r.scan(row)
			documents = append(documents, d)
			return err
		})
	})
	return documents, err
}

// List implements search.Driver.
func (s *Store) List(ctx context.Context, index, cursor string, limit int) (documents []search.Document, next string, err error) {
	err = s.db.Read(ctx, index, func(t Tables) (err error) {
		documents, next, err = list(ctx, t, cursor, budget{documents: limit, bytes: pageBytes})
		return err
	})
	return documents, next, err
}

// list returns the documents after a cursor until the budget is spent. next is empty at the end.
func list(ctx context.Context, t Tables, cursor string, b budget) (documents []search.Document, next string, _ error) {
	var r reader
	err := t.List(ctx, cursor, b.documents+1, b.bytes, func(row Row) error {
		if len(documents) == b.documents || r.bytes >= b.bytes {
			next = cursor
			return errEnough
		}
		d, err := r.scan(row, &cursor)
		documents = append(documents, d)
		return err
	})
	return documents, next, ignoreEnough(err)
}
