package driver

import "context"

// Snapshotter is a driver that reads its table as of one moment, without blocking writers.
type Snapshotter interface {
	// Snapshot fixes that moment before it returns. The result outlives ctx, and the caller must close it.
	Snapshot(ctx context.Context) (Snapshot, error)
}

// Snapshot is a read-only transaction. It is not safe for concurrent use.
type Snapshot interface {
	// Rows calls visit once for each unexpired row whose key has the prefix, in any order, and returns the first error.
	// The prefix is empty or ends with "|". visit may block for long and call the driver, but must not keep the row or
	// its value. The row may lack its ETag.
	Rows(ctx context.Context, prefix string, visit func(*Row) error) error
	// Close ends the transaction.
	Close(ctx context.Context)
}
