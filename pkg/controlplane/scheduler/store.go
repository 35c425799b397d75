package scheduler

import (
	"context"
	"errors"
)

// A batch for Store.Apply stays within the defaults of an etcd server.
const (
	// MaxBatchChanges is the most changes in a batch.
	MaxBatchChanges = 128
	// MaxBatchSize is the most bytes of keys and values in a batch, unless it has only one change.
	MaxBatchSize = 1 << 20
)

// A Store's errors wrap one of these if they apply. All three promise that nothing of the batch was stored.
// The text of the first two goes to the app, so it should say what to do.
var (
	// ErrFull means that the disk or the quota is used up.
	ErrFull = errors.New("the scheduler's storage is full")
	// ErrTooLarge means that the store takes no value of this size.
	ErrTooLarge = errors.New("the job is too large for the scheduler's storage")
	// ErrNotLeader means that another scheduler may have taken over.
	ErrNotLeader = errors.New("this scheduler does not lead")
)

// A Store persists all jobs. Only Run calls it, one call at a time. Package storetest tests this contract.
type Store interface {
	// Load calls visit for every key, in any order, and returns the first error of visit. The bytes are valid only
	// during that call. It sees every batch that succeeded before, also those of earlier leaders.
	Load(ctx context.Context, visit func(key, value []byte) error) error

	// Apply stores all changes or none, and returns nil only when they survive a power failure. No key is in a
	// batch twice. It must not block for ever, and must not keep the slice.
	//
	// After ErrFull and ErrTooLarge the scheduler goes on. A batch that only deletes should succeed in a full store.
	// It also goes on after the error of package fileguard, with which a store refuses batches when its files are lost.
	// Any other error ends Run, because the batch may have been stored or not.
	Apply(ctx context.Context, changes []Change) error
}

// leased is a Store with an election. Leads reports whether no other scheduler can lead, and does not block.
type leased interface{ Leads() bool }

// A Change sets or deletes one key. Deleting a key that does not exist is no error.
type Change struct {
	// Key is the String of a schedulerapi.Key.
	Key string
	// Value is nil to delete the key, and never empty otherwise.
	Value []byte
}
