package inmemory

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/storeapi"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/vector"
)

const (
	maxQueuedWrites = 1000
	// queueShare divides maxMemory, to give the memory that queued writes may take.
	queueShare = 4
)

// A queue applies writes in their order after the setting indexingDelay. With it, users test how their app treats a
// store that indexes in the background.
type queue struct {
	delay   time.Duration
	writes  chan queuedWrite
	stop    context.CancelFunc
	running sync.WaitGroup

	maxMemory int64 // negative without a limit
	bytes     atomic.Int64
}

type queuedWrite struct {
	due   time.Time
	bytes int64
	apply func() (vector.Written, error)
	done  chan outcome
}

type outcome struct {
	written vector.Written
	err     error
}

func startQueue(ctx context.Context, delay time.Duration, maxMemory int64, log *slog.Logger) *queue {
	q := &queue{delay: delay, maxMemory: maxMemory, writes: make(chan queuedWrite, maxQueuedWrites)}
	ctx, q.stop = context.WithCancel(context.WithoutCancel(ctx))
	q.running.Go(func() { q.run(ctx, log) })
	return q
}

func (q *queue) run(ctx context.Context, log *slog.Logger) {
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
		written, err := w.apply()
		q.bytes.Add(-w.bytes)
		if err != nil || len(written.Failed) > 0 { // the app may no longer wait for it
			log.Warn("a queued write of vectors has failed", "refusedRecords", len(written.Failed), "error", err)
		}
		w.done <- outcome{written, err}
	}
}

// write queues a write of that size, and waits for it as the options say.
func (q *queue) write(ctx context.Context, options storeapi.Write, bytes int64, apply func() (vector.Written, error)) (vector.Written, error) {
	queued := q.bytes.Add(bytes)
	isExempt := bytes == 0 || queued == bytes // a deletion, or the only write
	if !isExempt && q.maxMemory >= 0 && queued > q.maxMemory/queueShare {
		q.bytes.Add(-bytes)
		return vector.Written{}, status.Error(codes.ResourceExhausted, "the queued writes would take more than a quarter of maxMemory: write more slowly, lower indexingDelay, or raise maxMemory")
	}
	w := queuedWrite{time.Now().Add(q.delay), bytes, apply, make(chan outcome, 1)}
	select {
	case q.writes <- w:
	default:
		q.bytes.Add(-bytes)
		return vector.Written{}, status.Errorf(codes.ResourceExhausted, "%d writes are queued: write more slowly, or lower indexingDelay", maxQueuedWrites)
	}
	var giveUp <-chan time.Time
	if options.Wait == 0 || options.ContinueAsync {
		giveUp = time.After(options.Wait)
	}
	select {
	case o := <-w.done:
		return o.written, o.err
	case <-giveUp:
		return vector.Written{Queued: true}, nil
	case <-ctx.Done():
		return vector.Written{}, ctx.Err()
	}
}

func (q *queue) close() {
	q.stop()
	q.running.Wait()
}
