package limiter

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/schedulerext"
)

// The scheduler keeps the recent starts of each rate only in memory, and forgets them when it restarts. To notice a
// restart, a sidecar with recent starts holds a sentinel permit. When that permit is lost, the sidecar reports its
// starts again.

// watchKey is the key of the sentinel permit, whose loss signals that the scheduler may have restarted.
const watchKey = "starts"

// starts is the state of the goroutine that watches for a restart of the scheduler.
type starts struct {
	life context.Context //nolint:containedctx // of the calls in the background; ends with Close
	stop context.CancelFunc

	mu sync.Mutex
	// until is when the last work that this sidecar has started stops counting against its rate limit. The timer end then
	// stops the watch for a restart of the scheduler.
	end   *time.Timer
	until time.Time
}

// announce makes the scheduler count one start against the rate with a key, for the duration lasts. Cancelling ctx after
// announce has returned does not take the start back.
func (l *Limiter) announce(ctx context.Context, key string, lasts time.Duration) error {
	// A current scheduler remembers the start and ends the call immediately. An older one counts the start only while the
	// call is open, so the call must outlive ctx.
	held, release := context.WithCancel(l.starts.life)
	keep := context.AfterFunc(ctx, release)
	lost, err := l.scheduler.Hold(held, schedulerext.Permit{Key: key, Lasts: lasts})
	if !keep() || err != nil {
		release()
		return cmp.Or(ctx.Err(), err)
	}
	go func() {
		defer release()
		defer time.AfterFunc(lasts, release).Stop()
		lost()
	}()
	return nil
}

// watch makes sure that a goroutine watches for a restart of the scheduler for at least the duration lasts.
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

// announceAfterLoss reports this sidecar's recent starts again whenever the connection to the scheduler breaks, until
// ctx ends. If the scheduler has not restarted, it counts those starts twice, which lowers the rate for one period.
func (l *Limiter) announceAfterLoss(ctx context.Context) {
	lost, err := l.scheduler.Hold(ctx, schedulerext.Permit{Key: watchKey})
	for err == nil {
		lost()
		// Copy the starts before reconnecting. Begin reports later starts to the new scheduler itself, so they would count
		// twice.
		kept, since := l.local.Kept(), time.Now()
		lost, err = l.scheduler.Hold(ctx, schedulerext.Permit{Key: watchKey})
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
