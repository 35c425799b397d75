// Package limiter enforces concurrency limits and rates, for one sidecar or for all replicas of an app.
//
// Both are semaphores. Work holds the permit of a concurrency limit while it runs. It holds that of a rate until it
// begins, and its start then counts for the rate's period. So no span of that length has more starts than the limit.
//
// A shared limit is taken in the sidecar first, so that the scheduler has few waiting calls.
package limiter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/utils/clock"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/schedulerext"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/daprtest/testhooks"
	"github.com/hyperdapr/dapr/pkg/semaphores"
)

// tryTimeout limits Try while no scheduler serves, and with an older scheduler, which always waits.
const tryTimeout = time.Second

// A start counts for marginPercent more than its period, but at most for maxMargin more.
const (
	marginPercent = 2
	maxMargin     = 100 * time.Millisecond
)

// Scheduler counts for all replicas. *schedulerclient.Client implements it, and documents the methods. After
// errors.ErrUnsupported, a limit applies to this sidecar alone.
type Scheduler interface {
	AcquirePermit(ctx context.Context, p schedulerext.Permit) (release func(), err error)
	Hold(ctx context.Context, p schedulerext.Permit) (lost func(), err error)
}

// Limit is a concurrency limit or a rate.
type Limit struct {
	// Key names the semaphore among those of the app.
	Key string
	// Size is at least 1.
	Size int
	// Period makes it a rate of Size starts. It is 0 for a concurrency limit.
	Period time.Duration
	// Shared says that it applies to all replicas together.
	Shared bool
}

// key has the period, because the starts under another period must not count after a reload.
func (l Limit) key() string {
	if l.Period == 0 {
		return l.Key
	}
	return "rate " + l.Period.String() + " " + l.Key
}

// Limiter gives permits. It is safe for concurrent use, and has no goroutine until a start counts.
type Limiter struct {
	scheduler Scheduler
	clock     clock.PassiveClock
	log       *slog.Logger
	local     semaphores.Set
	uncounted sync.Once
	starts    starts
}

// New returns a Limiter. Without a scheduler, each sidecar has the shared limits for itself. The clock and the log may
// be nil. End it with Close.
func New(scheduler Scheduler, c clock.PassiveClock, log *slog.Logger) *Limiter {
	if c == nil {
		c = clock.RealClock{}
	}
	life, stop := context.WithCancel(context.Background())
	return &Limiter{
		scheduler: scheduler, clock: c, log: cmp.Or(log, slog.New(slog.DiscardHandler)), local: semaphores.Set{Clock: c}, starts: starts{life: life, stop: stop},
	}
}

// Close ends the calls of the scheduler in the background. The starts go on counting there.
func (l *Limiter) Close() { l.starts.stop() }

// Acquire waits for a permit, in order of arrival, also while no scheduler serves. ctx ends only the wait.
func (l *Limiter) Acquire(ctx context.Context, limit Limit) (*Permit, error) {
	release, err := l.local.Acquire(ctx, limit.key(), limit.Size)
	if err != nil {
		return nil, err
	}
	return l.share(ctx, limit, release, false)
}

// Try returns a permit if one is free, and otherwise nil. until is then the time at which a rate has room again, or
// zero if that is not known. Try blocks for at most tryTimeout.
func (l *Limiter) Try(ctx context.Context, limit Limit) (p *Permit, until time.Time, err error) {
	release, until := l.local.Try(limit.key(), limit.Size)
	if release == nil {
		return nil, until, nil
	}
	trying, cancel := context.WithTimeout(ctx, tryTimeout)
	defer cancel()
	p, err = l.share(trying, limit, release, true)
	wait, taken := schedulerext.TakenFor(err)
	if wait > 0 {
		until = l.clock.Now().Add(wait)
	}
	timedOut := trying.Err() != nil && ctx.Err() == nil
	if taken || timedOut {
		err = nil
	}
	return p, until, err
}

// Force returns a permit of a concurrency limit at once, even if the limit is full. It is for work that was running when
// the limit was added. The scheduler learns of the permit in the background.
func (l *Limiter) Force(limit Limit) *Permit {
	p := &Permit{limiter: l, limit: limit}
	p.releaseLocal, _ = l.local.Try(limit.key(), 0)
	if !limit.Shared || l.scheduler == nil {
		return p
	}
	held, cancel := context.WithCancel(l.starts.life)
	p.releaseShared = cancel
	go func() {
		// After an error, only this sidecar counts the work. The next Acquire reports the same error.
		if release, err := l.scheduler.AcquirePermit(held, schedulerext.Permit{Key: limit.key()}); err == nil {
			context.AfterFunc(held, release)
		}
	}()
	return p
}

// share adds the scheduler's permit to the local one, which it releases after an error.
func (l *Limiter) share(ctx context.Context, limit Limit, releaseLocal func(), try bool) (*Permit, error) {
	p := &Permit{limiter: l, limit: limit, releaseLocal: releaseLocal}
	if !limit.Shared {
		return p, nil
	}
	err := errors.ErrUnsupported
	if l.scheduler != nil {
		p.releaseShared, err = l.scheduler.AcquirePermit(ctx, schedulerext.Permit{Key: limit.key(), Limit: int32(min(limit.Size, math.MaxInt32)), Try: try})
	}
	if errors.Is(err, errors.ErrUnsupported) {
		l.uncounted.Do(func() {
			l.log.Warn("the limits for all replicas apply to each sidecar alone, because no scheduler counts them: use this project's scheduler")
		})
		return p, nil
	}
	if err != nil {
		releaseLocal()
		return nil, fmt.Errorf("wait for the limit %.200q: %w", limit.key(), err)
	}
	return p, nil
}

// Permit is a share of one limit.
type Permit struct {
	limiter *Limiter
	limit   Limit
	// releaseShared is nil unless the scheduler counts the permit.
	releaseLocal, releaseShared func()
	released                    atomic.Bool
}

// Release frees the permit. It does not block, and may be repeated. A rate's permit that has not begun costs no start.
func (p *Permit) Release() {
	if p.released.Swap(true) {
		return
	}
	if p.releaseShared != nil {
		p.releaseShared()
	}
	p.releaseLocal()
}

// Permits are those of one piece of work.
type Permits []*Permit

// Has reports whether one of the permits belongs to a limit, whatever size that had.
func (all Permits) Has(limit Limit) bool {
	return slices.ContainsFunc(all, func(p *Permit) bool { return p.limit.key() == limit.key() })
}

// Begin counts a start for each rate whose permit is held, and releases that. Call it immediately before the work. It
// blocks while no scheduler serves. After an error, the work must not begin.
func (all Permits) Begin(ctx context.Context) error {
	for _, p := range all {
		if p.limit.Period == 0 || p.released.Load() {
			continue
		}
		lasts := p.limiter.withMargin(p.limit.Period)
		if p.releaseShared != nil {
			if err := p.limiter.announce(ctx, p.limit.key(), lasts); err != nil {
				return fmt.Errorf("count a start for the limit %.200q: %w", p.limit.key(), err)
			}
			p.limiter.watch(lasts)
		}
		p.limiter.local.Keep(p.limit.key(), lasts)
		p.Release()
	}
	return nil
}

// withMargin returns how long a start counts. The time from Begin to the app varies, so with the exact period the app
// would see too many starts whenever one is delivered faster than the one whose place it takes. Virtual time has no
// margin, because a test advances it by exactly the period.
func (l *Limiter) withMargin(period time.Duration) time.Duration {
	if _, isReal := l.clock.(clock.RealClock); !isReal {
		return period
	}
	return period + min(period*marginPercent/100, maxMargin)
}

// Release releases all permits.
func (all Permits) Release() {
	for _, p := range all {
		p.Release()
	}
}

// Probe implements testhooks.Prober. It reports when a rate has room for the work that waits in this sidecar, and the
// scheduler does so for the work that waits there. So that work need not count as running.
func (l *Limiter) Probe(_ context.Context, _ testhooks.Probe, s *testhooks.Status) {
	testhooks.ProbeRates(&l.local, s)
}

// Forget drops the starts of all rates, for the reset of a test.
func (l *Limiter) Forget() { l.local.Forget() }
