package retrieval

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// This file does a store's long work in the background and in short steps, such as freeing the space of deleted data.

const (
	// stepTimeout limits a step, with its wait for locks.
	stepTimeout = time.Minute
	// checkInterval is how often Check looks for work.
	checkInterval = time.Minute
)

// SweepStep does a short part of the work, and reports whether there may be more. It finds the work in the database, so that
// it also finishes that of a sidecar that was killed. Other sidecars may run their steps at the same time.
type SweepStep func(ctx context.Context) (more bool, err error)

// Sweeper runs steps while there is work. It is safe for concurrent use.
type Sweeper struct {
	wake    chan struct{}
	stop    context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex
	checked time.Time
}

// StartSweeper returns a Sweeper that is idle until Wake or Check. It runs until Close, whenever ctx ends. work completes
// the warning "The store cannot ...".
func StartSweeper(ctx context.Context, log *slog.Logger, work string, step SweepStep) *Sweeper {
	s := &Sweeper{wake: make(chan struct{}, 1)}
	ctx, s.stop = context.WithCancel(context.WithoutCancel(ctx))
	s.running.Go(func() {
		for {
			select {
			case <-s.wake:
				sweep(ctx, log, work, step)
			case <-ctx.Done():
				return
			}
		}
	})
	return s
}

// sweep pauses for as long as a step has taken, which leaves at least half of the database's time to requests.
func sweep(ctx context.Context, log *slog.Logger, work string, step SweepStep) {
	retries := backoff.Doubling{First: time.Second, Longest: time.Minute, Jitter: true}
	var logged string
	for {
		began := time.Now()
		limited, cancel := context.WithTimeout(ctx, stepTimeout)
		more, err := step(limited)
		cancel()
		pause := time.Since(began)
		switch {
		case ctx.Err() != nil, err == nil && !more:
			return
		case err != nil:
			pause = retries.Next()
			if err.Error() != logged {
				logged = err.Error()
				log.Warn("The store cannot "+work+", and keeps trying", "error", err)
			}
		default:
			retries.Reset()
		}
		if !backoff.Sleep(ctx, pause) {
			return
		}
	}
}

// Wake says that there is new work. It does not block.
func (s *Sweeper) Wake() {
	goroutine.Wake(s.wake)
}

// Check looks for work that another sidecar has left, unless it has done so recently. Call it when the store is used,
// so that an idle store costs nothing.
func (s *Sweeper) Check() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.checked) >= checkInterval {
		s.checked = time.Now()
		s.Wake()
	}
}

// Close interrupts a running step, and waits for it. It does nothing on a nil Sweeper.
func (s *Sweeper) Close() {
	if s != nil {
		s.stop()
		s.running.Wait()
	}
}
