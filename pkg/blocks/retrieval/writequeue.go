package retrieval

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// This file is the setting indexingDelay of the stores in memory. With it, users test how their app treats a
// store that indexes in the background.

const maxQueuedWrites = 1000

// WriteQueue applies writes in their order after a delay. It is safe for concurrent use.
type WriteQueue struct {
	delay   time.Duration
	writes  chan queuedWrite
	stop    context.CancelFunc
	running sync.WaitGroup

	maxBytes int64 // negative without a limit
	bytes    atomic.Int64
}

type queuedWrite struct {
	due   time.Time
	bytes int64
	apply func(context.Context) (refused int, _ error)
	done  chan error
}

// StartWriteQueue returns the queue for a value of indexingDelay, or nil if that sets no delay. It runs until Close, whenever ctx
// ends. maxBytes limits the size of the queued writes, unless it is negative.
func StartWriteQueue(ctx context.Context, log *slog.Logger, setting string, maxBytes int64) (q *WriteQueue, _ error) {
	delay, err := time.ParseDuration(setting)
	if setting != "" && (err != nil || delay < 0) {
		return nil, fmt.Errorf("indexingDelay is %q: use a duration such as 2s", setting)
	}
	if delay > 0 {
		q = &WriteQueue{delay: delay, maxBytes: maxBytes, writes: make(chan queuedWrite, maxQueuedWrites)}
		ctx, q.stop = context.WithCancel(context.WithoutCancel(ctx))
		q.running.Go(func() { q.run(ctx, log) })
	}
	return q, nil
}

func (q *WriteQueue) run(ctx context.Context, log *slog.Logger) {
	for {
		var w queuedWrite
		select {
		case w = <-q.writes:
		case <-ctx.Done():
			return
		}
		select {
		case <-time.After(time.Until(w.due)):
		case <-ctx.Done():
			return
		}
		refused, err := w.apply(ctx)
		q.bytes.Add(-w.bytes)
		if err != nil || refused > 0 { // the app may no longer wait for it
			log.Warn("a queued write has failed", "refusedItems", refused, "error", err)
		}
		w.done <- err
	}
}

// Write queues a write of that size, and waits for it as the options say. apply returns how many items it has refused.
// Only if done is true has apply returned, so that the caller may read what it has stored.
func (q *WriteQueue) Write(ctx context.Context, options Write, bytes int64, apply func(context.Context) (refused int, _ error)) (done bool, _ error) {
	queued := q.bytes.Add(bytes)
	isExempt := bytes == 0 || queued == bytes // a deletion, or the only write
	if !isExempt && q.maxBytes >= 0 && queued > q.maxBytes {
		q.bytes.Add(-bytes)
		return false, status.Errorf(codes.ResourceExhausted, "the queued writes would take more than %d bytes: write more slowly, or lower indexingDelay", q.maxBytes)
	}
	w := queuedWrite{time.Now().Add(q.delay), bytes, apply, make(chan error, 1)}
	select {
	case q.writes <- w:
	default:
		q.bytes.Add(-bytes)
		return false, status.Errorf(codes.ResourceExhausted, "%d writes are queued: write more slowly, or lower indexingDelay", maxQueuedWrites)
	}
	var giveUp <-chan time.Time
	if options.Wait == 0 || options.ContinueAsync {
		giveUp = time.After(options.Wait)
	}
	select {
	case err := <-w.done:
		return true, err
	case <-giveUp:
		return false, nil
	case <-ctx.Done():
		return false, ctx.Err()
	}
}

// Close drops the queued writes. It does nothing on a nil WriteQueue.
func (q *WriteQueue) Close() {
	if q != nil {
		q.stop()
		q.running.Wait()
	}
}
