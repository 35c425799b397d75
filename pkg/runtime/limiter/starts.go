package limiter

import (
	"context"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// To enforce a rate limit, the scheduler remembers when work has recently started. It keeps these starts only in
// memory, and loses them when it restarts. So a sidecar with recent starts keeps a call to the scheduler open, by
// holding a sentinel permit that limits nothing. When that call breaks, the sidecar reports its starts again.

// watchKey is the key of a permit that limits nothing. A sidecar holds this permit only to notice a restart of the
// scheduler, which breaks the call that holds the permit.
const watchKey = "starts"

// starts is the state of the goroutine that watches for a restart of the scheduler.
type starts struct {
	life context.Context //nolint:containedctx // of the calls in the background; ends with Close
	stop context.CancelFunc

	mu sync.Mutex
	// end is the timer that stops watching for a restart of the scheduler, and until is when it fires. By then, no work
	// of this sidecar counts against a shared rate limit any more, so a restart would lose nothing.
	end   *time.Timer
	until time.Time
}

// announce tells the scheduler that one piece of work has started under the rate limit named key. The scheduler counts
// the work against the limit for the given duration, even if ctx is cancelled after announce has returned.
func (l *Limiter) announce(ctx context.Context, key string, lasts time.Duration) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // This frees the call, which the scheduler has ended.
	_, err := l.scheduler.Hold(ctx, schedulerapi.Permit{Key: key, Lasts: lasts})
	return err
}

// watch makes sure that a goroutine watches for a restart of the scheduler for at least the given duration. A restarted
// scheduler has lost its counts for the rate limits, so the goroutine reports the recently started work again.
func (l *Limiter) watch(lasts time.Duration) {
	s := &l.starts
	s.mu.Lock()
	defer s.mu.Unlock()
	until := time.Now().Add(lasts)
	if !until.After(s.until) {
		return
	}
	s.until = until
	if s.end != nil && s.end.Stop() {
		s.end.Reset(lasts)
		return
	}
	ctx, cancel := context.WithCancel(s.life)
	s.end = time.AfterFunc(lasts, cancel)
	go l.announceAfterLoss(ctx)
}

// announceAfterLoss restores the scheduler's counts for the rate limits, until ctx ends. Whenever the connection
// breaks, the scheduler may have restarted, so this sidecar reports its recently started work again. A scheduler that
// has not restarted then counts that work twice, and admits less work for one period.
func (l *Limiter) announceAfterLoss(ctx context.Context) {
	lost, err := l.scheduler.Hold(ctx, schedulerapi.Permit{Key: watchKey})
	for err == nil {
		lost()
		// Take the list of recently started work before reconnecting to the scheduler. Work that starts after the
		// reconnection is reported by Begin, and would count twice against its rate limit if it were in this list too.
		kept, since := l.local.Kept(), time.Now()
		lost, err = l.scheduler.Hold(ctx, schedulerapi.Permit{Key: watchKey})
		for key, starts := range kept {
			for _, lasts := range starts {
				if left := lasts - time.Since(since); err == nil && left > 0 {
					err = l.announce(ctx, key, left)
				}
			}
		}
	}
	if ctx.Err() == nil {
		l.log.Warn("the scheduler may not know this sidecar's recent starts, so a rate can be exceeded for one period", "error", err)
	}
}
