package driver

import (
	"context"

	contrib "github.com/dapr/components-contrib/state"
)

// UniqueETagger is a driver that never reuses an ETag for a key, even after a delete.
type UniqueETagger interface {
	// UniqueETags returns the metadata that a first-write needs for that, or nil. Each call may return other values.
	// Other conditional writes may have it too, and an ETagPredictor may need that.
	// The unconditional writes of an import have it, so that no ETag from the source matches.
	UniqueETags() map[string]string
}

// SlotFinder is a driver whose transactions may be limited to the keys of one slot.
type SlotFinder interface {
	// SlotSuffix returns the suffix that puts key into the same slot as other. It returns "" if no suffix is needed,
	// or if none would work.
	SlotSuffix(key, other string) string
}

// ETagPredictor is a driver that knows the ETag that a conditional write of bytes gives to its key.
type ETagPredictor interface {
	// NextETag returns that ETag, or "" if it cannot tell. etag and metadata are what the write was given. The etag of a
	// first-write is "".
	NextETag(etag string, metadata map[string]string) string
}

// FencedWriter is a driver with a faster way for transactions that have a fence: see store.Operation.NewETag.
type FencedWriter interface {
	// MultiFenced blocks and fails as Multi does. It returns the new ETag of the first operation's key, or "" if that
	// operation is a delete. It is called concurrently.
	MultiFenced(ctx context.Context, operations []contrib.TransactionalStateOperation) (etag string, err error)
}

// Scanner is a driver that reads many keys with their values faster than by KeysLike and BulkGet.
type Scanner interface {
	// Scan calls visit for each key that begins with prefix and ends with suffix, with the part between them. The
	// order is unspecified, and a key may be visited twice. visit must not block, nor keep the value.
	Scan(ctx context.Context, prefix, suffix string, visit func(middle string, value []byte)) error
}

// Indexer is a Scanner that is faster with an index. It keeps the index up to date, unless it is an IndexKeeper.
type Indexer interface {
	// Index creates the index for Scan with these arguments, unless the database has it.
	Index(ctx context.Context, prefix, suffix string) error
}

// IndexKeeper is an Indexer whose database cannot detect by itself which writes affect the index.
type IndexKeeper interface {
	// Indexed returns the metadata that an operation of a transaction needs if it creates or deletes a key for Scan.
	// It is nil if there is no index.
	Indexed() map[string]string
	// Outdate makes the next Scan with these arguments look for keys that were written without that metadata.
	Outdate(ctx context.Context, prefix, suffix string) error
}

// PrefixLister is a driver whose KeysLike supports "%" only at the end of a pattern.
type PrefixLister interface{ ListsByPrefix() }

// ConflictReporter is a driver that returns an ETagError whenever a first-write finds a value. The block
// does not look for a conflict behind its other errors.
type ConflictReporter interface{ ReportsConflicts() }

// Unthrottled is a driver whose server gets slower under load, and refuses no requests for their rate. An export or an
// import reports its failures within seconds, instead of backing off for minutes.
type Unthrottled interface{ NeverThrottles() }

// SettingsReviewer is a driver whose features depend on how its database is set up. The block calls SettingsWithoutEffect
// every few seconds, so it may block only briefly, and only while it finds something. The result has the cause and the fix
// for each feature that does not work. forActors says that the store has the state of actors and workflows.
type SettingsReviewer interface {
	SettingsWithoutEffect(ctx context.Context, forActors bool) map[string]string
}
