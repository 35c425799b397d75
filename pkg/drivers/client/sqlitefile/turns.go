package sqlitefile

import (
	"context"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// SQLite's lock has no queue, so the writers of other processes poll it. After it has written for longestTurn without a
// break, a process leaves the lock free for turnGap, which is longer than their pauses.
const (
	longestTurn = 500 * time.Millisecond
	turnGap     = 25 * time.Millisecond
	longestPoll = 10 * time.Millisecond
)

// turns orders the transactions of one process, so that neither readers nor writers starve.
type turns struct {
	// readers has one slot for each connection that they may use, which leaves one for the writer.
	readers chan struct{}
	// writer has one slot, so that the writers of this process do not poll.
	writer chan struct{}
	// exclusive is a read-write lock that serves in order. It is for a database in memory, which has no write-ahead log,
	// and so cannot commit beside a reader. Readers take it after their slot, so a writer waits only for running ones.
	exclusive *semaphore.Weighted

	began, ended time.Time // of the latest writes without a gap; guarded by writer
}

func newTurns(readers int, inMemory bool) turns {
	t := turns{readers: make(chan struct{}, readers), writer: make(chan struct{}, 1)}
	if inMemory {
		t.exclusive = semaphore.NewWeighted(int64(readers))
	}
	return t
}

func (t *turns) read(ctx context.Context, do func() error) error {
	return t.hold(ctx, t.readers, 1, do)
}

func (t *turns) write(ctx context.Context, do func() error) error {
	return t.hold(ctx, t.writer, cap(t.readers), func() error {
		if t.exclusive != nil { // no other process has the database
			return do()
		}
		switch idle := time.Since(t.ended); {
		case idle >= turnGap:
			t.began = time.Now()
		case time.Since(t.began) > longestTurn:
			if !backoff.Sleep(ctx, turnGap-idle) {
				return ctx.Err()
			}
			t.began = time.Now()
		}
		defer func() { t.ended = time.Now() }()
		return do()
	})
}

// hold calls do with one of the slots, and with that much of the exclusive lock.
func (t *turns) hold(ctx context.Context, slots chan struct{}, weight int, do func() error) error {
	select {
	case slots <- struct{}{}:
		defer func() { <-slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if t.exclusive != nil {
		if err := t.exclusive.Acquire(ctx, int64(weight)); err != nil {
			return err
		}
		defer t.exclusive.Release(int64(weight))
	}
	return do()
}
