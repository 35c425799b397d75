package sqlstate

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/dapr/components-contrib/state"
)

// Server is the driver's part of a Sharer, which calls it concurrently. Commit and Read each use one connection, for
// one round trip unless they fail.
type Server interface {
	// Connections returns how many connections the pool can use at the moment. It must not block.
	Connections() int
	// Limit returns the context for one call, with the timeout of the component.
	Limit(ctx context.Context) (context.Context, context.CancelFunc)
	// Commit applies the writes in their order, in one transaction. It returns the indexes of those whose condition is
	// not met, unless they are guarded. With limitLockWait, it gives up soon on a locked row. The error is a
	// *RolledBack if it is certain that nothing was applied.
	Commit(ctx context.Context, writes []Write, limitLockWait bool) (conflicts []int, err error)
	// Read passes the rows of each query to found, in their order and as soon as they have arrived. The error is a
	// *RolledBack if the other queries may succeed without one.
	Read(ctx context.Context, queries []Query, found func([]Row)) error
}

// Query is a statement that selects rows.
type Query struct {
	SQL  string
	Args []any
}

// RolledBack is the error of a batch that has had no effect.
type RolledBack struct {
	// Index is the position of the write or the query that has failed, or -1 if the server has not told.
	Index int
	// Locked says that the transaction has given up on a locked row.
	Locked bool
	// Err is ErrConflict for a guarded write whose condition is not met.
	Err error
}

func (r *RolledBack) Error() string { return r.Err.Error() }

// Sharer is a Writer whose calls share round trips. A call that finds a free connection uses it at once. Those that
// have to wait form a batch for the next free one, and the writes of a batch share a transaction.
//
// If one call rolls that transaction back, the others are sent again. If a batch gets no response, all its calls fail,
// and none is sent again.
type Sharer struct {
	Writer
	Server Server
	// FencedOnly gives each write without a fence a transaction of its own.
	FencedOnly bool

	mu       sync.Mutex
	lanes    [kinds]lane
	lastKind kind // of the latest batch
	running  int  // batches
	patient  int  // running batches that may wait for a lock without a limit
	// locked counts, by key, the calls that have found that key locked and have not ended.
	locked map[string]int
	// gathering is the latest batch of fenced transactions while the next one waits for it; may be nil.
	gathering *flight
	// meanSize is the batch size for the latest mix of calls.
	meanSize float64
}

// call is one caller's read or transaction.
type call struct {
	ctx  context.Context //nolint:containedctx // another goroutine may send the call
	kind kind
	// Each kind has one of these.
	writes []Write
	query  Query
	run    func(context.Context) error

	keys, bytes int
	// turn gets a batch of only this call, which its caller must send, and nil once the call has its result.
	turn chan *flight

	// Sharer.mu protects the remaining fields until then.
	maxBatch  int
	lockedKey string  // the key that the call has found locked, or ""
	flight    *flight // nil while the call waits
	left      bool    // the caller has left during the flight
	result    result
}

type result struct {
	rows      []Row
	conflicts []int
	err       error
}

func (c *call) fenced() bool { return c.kind == writing && c.writes[0].NewETag != nil }

// MultiFenced implements the building block's FencedWriter.
func (s *Sharer) MultiFenced(ctx context.Context, operations []state.TransactionalStateOperation) (string, error) {
	writes, err := s.prepareAll(ctx, operations)
	if err != nil {
		return "", err
	}
	if len(writes) == 0 || !writes[0].Conditional() {
		return "", errors.New("the first operation of a fenced transaction needs an etag or first-write")
	}
	etag := new(string)
	writes[0].NewETag = etag
	if _, err := s.execute(ctx, writes, true); err != nil {
		return "", err
	}
	return *etag, nil
}

// Execute implements that method of Table for the driver.
func (s *Sharer) Execute(ctx context.Context, writes []Write, allOrNone bool) (conflicts []int, err error) {
	if len(writes) == 0 {
		return nil, nil
	}
	c := &call{kind: writing, writes: writes, keys: len(writes), maxBatch: maxBatchCalls}
	if s.FencedOnly && !c.fenced() {
		c.maxBatch = 1
	}
	// The conflict of a single write leaves nothing to undo, so it need not roll back a shared transaction.
	guarded := allOrNone && len(writes) > 1 || c.fenced()
	for i := range writes {
		w := &writes[i]
		w.Guarded = guarded && w.Conditional()
		c.bytes += len(w.Key) + len(w.Value)
	}
	r := s.do(ctx, c)
	if allOrNone && len(r.conflicts) > 0 {
		return nil, ErrConflict
	}
	return r.conflicts, r.err
}

// Lookup returns the rows of a query for some keys.
func (s *Sharer) Lookup(ctx context.Context, query Query, keys ...string) ([]Row, error) {
	c := &call{kind: reading, query: query, keys: len(keys), maxBatch: maxBatchCalls}
	for _, key := range keys {
		c.bytes += len(key)
	}
	r := s.do(ctx, c)
	return r.rows, r.err
}

// Alone calls run when a connection is free for it. It is for statements that may be too slow to share a round trip.
func (s *Sharer) Alone(ctx context.Context, run func(context.Context) error) error {
	return s.do(ctx, &call{kind: unshared, run: run, maxBatch: 1}).err
}

func (s *Sharer) do(ctx context.Context, c *call) result {
	if err := ctx.Err(); err != nil {
		return result{err: err}
	}
	ctx, cancel := s.Server.Limit(ctx)
	defer cancel()
	c.ctx = ctx
	c.turn = make(chan *flight, 1)
	s.enqueue(c)
	for {
		var own *flight
		select {
		case own = <-c.turn:
		case <-ctx.Done():
			if s.leave(c) {
				return result{err: ctx.Err()}
			}
			own = <-c.turn
		}
		if own == nil {
			r := c.result
			c.result = result{} // a batch that is still reading refers to the call
			return r
		}
		s.send(ctx, own)
	}
}

func (s *Sharer) enqueue(c *call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := &s.lanes[c.kind]
	l.calls++
	l.waiting = append(l.waiting, c)
	s.dispatch()
}

// leave withdraws a call whose context has ended, unless its turn has come. A batch goes on until its last caller has left.
func (s *Sharer) leave(c *call) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(c.turn) > 0 {
		return false
	}
	if f := c.flight; f != nil {
		c.left = true
		f.cancelIfAbandoned()
		return true
	}
	l := &s.lanes[c.kind]
	l.waiting = slices.DeleteFunc(l.waiting, func(other *call) bool { return other == c })
	s.finish(c, result{})
	s.dispatch()
	return true
}

// finish gives a call its result. The caller holds s.mu.
func (s *Sharer) finish(c *call, r result) {
	s.lanes[c.kind].calls--
	if c.lockedKey != "" {
		s.locked[c.lockedKey]--
		if s.locked[c.lockedKey] == 0 {
			delete(s.locked, c.lockedKey)
			s.passOnLock(c)
		}
	}
	if !c.left {
		c.result = r
	}
	c.turn <- nil
}
