package driver

import (
	"context"
	"math"
	"time"

	"github.com/dapr/components-contrib/state"
)

// This file has the rows of a state store as its database holds them, for exports, imports and re-encryption.
// These work with every driver that lists its keys. The interfaces here are optional, and are called concurrently.

// The ContentType of a BulkGetResponse, if the database records whether a value was saved as JSON.
const (
	JSONType  = "application/json"
	BytesType = "application/octet-stream"
)

// SkipForeign is the metadata of a bulk read that treats a key as missing if it holds no state, such as a Redis stream.
const SkipForeign = "daprSkipForeign"

// Row is a stored row.
type Row struct {
	// Key is the whole key, with its prefix.
	Key string
	// Partition is the metadata partitionKey that a read or a write of the row needs, or "".
	Partition string
	// Value is not decrypted.
	Value []byte
	JSON  bool
	ETag  string
	// Expires is zero for a row that stays.
	Expires time.Time
}

// TTL returns the seconds that the row has left, at least 1. It returns nil for a row that stays.
func (r *Row) TTL() *int {
	if r.Expires.IsZero() {
		return nil
	}
	return new(int(min(max(r.Expires.Unix()-time.Now().Unix(), 1), math.MaxInt32)))
}

// RowReader is a driver that reads keys together with their values.
type RowReader interface {
	// ReadRows returns the first unexpired rows whose key has the prefix and is not less than from, in the order of their
	// keys' bytes. It stops at maxRows, or after the row that exceeds maxBytes. The prefix is empty or ends with "|".
	ReadRows(ctx context.Context, prefix, from string, maxRows, maxBytes int) ([]Row, error)
}

// RowWriter is a driver that writes rows faster or more exactly than its BulkSet.
type RowWriter interface {
	// WriteRows creates or replaces rows, and ignores their ETags. Most rows are usually new. A call
	// may be repeated after an error.
	WriteRows(ctx context.Context, rows []Row) error
}

// ValueChecker is a driver whose database cannot hold every row.
type ValueChecker interface {
	// CheckValue returns an error that states the rule if a row breaks it. It must not block.
	CheckValue(key string, value []byte) error
}

// WriteChecker is a slower ValueChecker, for limits that depend on the encoding, the expiry or the server's settings.
type WriteChecker interface {
	// CheckWrite returns a *KeyError if the database cannot hold the row. It may call the server, but writes nothing.
	CheckWrite(ctx context.Context, r *state.SetRequest) error
}

// KeyFolder is a driver whose database may treat different keys as one, for example because it ignores case.
type KeyFolder interface {
	// FoldsKeys reports whether this database does.
	FoldsKeys() bool
	// FoldKey returns the same text for all keys that the database treats as one.
	FoldKey(key string) string
}

// DocumentWriter is a driver whose queries find only the JSON that was saved with some metadata.
type DocumentWriter interface {
	// DocumentMetadata returns that metadata, or nil if the component has no queries.
	DocumentMetadata() map[string]string
}

// Partitioner is a driver whose database can have the same key in several partitions.
type Partitioner interface{ HasPartitions() }
