// Package limiter enforces concurrency limits and rates, for one sidecar or for all replicas of an app.
//
// Both kinds of limit are semaphores. Under a concurrency limit, work occupies a slot while it runs. Under a rate, work
// occupies a slot until one period after its start: "10 per minute" is 10 slots, each freed a minute after a start.
//
// The scheduler counts the limits that replicas share. Work first passes a local semaphore of the same size, so most
// waiting happens in the sidecar and not in calls to the scheduler.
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

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/system/semaphores"
)

// tryTimeout is the timeout of the scheduler calls that should return at once: a non-blocking request for a permit, and
// a refund. Without it, they would hang while the scheduler is down.
const tryTimeout = time.Second

// Started work counts against a rate limit for the limit's period plus a margin. The margin is marginPercent of the
// period, and at most maxMargin: a second becomes 1.02 s, and a minute 60.1 s. Without the margin, varying delivery
// times could make the app see more starts in one period than the limit allows.
const (
	marginPercent = 2
	maxMargin     = 100 * time.Millisecond
)

// Scheduler is the client of the scheduler service, which counts permits across all replicas. *schedulerclient.Client
// implements it, and documents the methods. If AcquirePermit returns errors.ErrUnsupported, as with Dapr's scheduler,
// each sidecar enforces the limit separately.
type Scheduler interface {
	AcquirePermit(ctx context.Context, p schedulerapi.Permit) (release func(), err error)
	Hold(ctx context.Context, p schedulerapi.Permit) (lost func(), err error)
}

// Limit is a concurrency limit, such as 10 activities at once, or a rate limit, such as 10 starts per minute.
type Limit struct {
	// Key identifies the limit within the app.
	Key string
	// Size is how many pieces of work may run at once or, for a rate limit, may start per Period. It is at least 1.
	Size int
	// Period is the window of a rate, which allows Size starts per Period. It is 0 for a concurrency limit.
	Period time.Duration
	// Shared says that the limit applies to all replicas together, and not to each sidecar.
	Shared bool
}

// key returns the name of the limit's semaphore. A rate's name includes the period, so that after a change from 10 per
// hour to 10 per second, the old starts do not block work for an hour.
func (l Limit) key() string {
	if l.Period == 0 {
		return l.Key
	}
	return "rate " + l.Period.String() + " " + l.Key
}

// Limiter hands out permits for concurrency limits and rates. It is safe for concurrent use. An unused Limiter has no
// goroutine.
type Limiter struct {
	scheduler Scheduler
	clock     clock.PassiveClock
	log       *slog.Logger
	local     semaphores.Set
	uncounted sync.Once
	starts    starts
}

// New returns a Limiter, which the caller must Close. All arguments may be nil. Without a scheduler, each sidecar
// enforces the shared limits separately.
func New(scheduler Scheduler, c clock.PassiveClock, log *slog.Logger) *Limiter {
	if c == nil {
		c = clock.RealClock{}
	}
	life, stop := context.WithCancel(context.Background())
	return &Limiter{
		scheduler: scheduler, clock: c, log: cmp.Or(log, slog.New(slog.DiscardHandler)), local: semaphores.Set{Clock: c}, starts: starts{life: life, stop: stop},
	}
}

// Close cancels the background calls to the scheduler. The scheduler still counts recently started work against the
// shared rate limits until the period ends.
func (l *Limiter) Close() { l.starts.stop() }

// Acquire waits for a permit, first come, first served. For a shared limit, it also waits while the scheduler is down.
// Cancelling ctx ends the wait, but does not release a granted permit.
func (l *Limiter) Acquire(ctx context.Context, limit Limit) (*Permit, error) {
	release, err := l.local.Acquire(ctx, limit.key(), limit.Size)
	if err != nil {
		return nil, err
	}
	return l.share(ctx, limit, release, false)
}

// Try returns a permit if the limit has room, and otherwise nil, without waiting for room. If a rate limit is full,
// until is when it will have room again, or zero if that is not known. For a shared limit, Try waits at most tryTimeout
// for the scheduler, and treats a timeout as a full limit.
func (l *Limiter) Try(ctx context.Context, limit Limit) (p *Permit, until time.Time, err error) {
	release, until := l.local.Try(limit.key(), limit.Size)
	if release == nil {
		return nil, until, nil
	}
	trying, cancel := context.WithTimeout(ctx, tryTimeout)
	defer cancel()
	p, err = l.share(trying, limit, release, true)
	wait, taken := schedulerapi.TakenFor(err)
	if wait > 0 {
		until = l.clock.Now().Add(wait)
	}
	timedOut := trying.Err() != nil && ctx.Err() == nil
	if taken || timedOut {
		err = nil
	}
	return p, until, err
}

// Force returns a permit of a concurrency limit at once, even if the limit is full. It is for work that was running
// when the limit was added. The scheduler learns of the permit in the background.
func (l *Limiter) Force(limit Limit) *Permit {
	p := &Permit{limiter: l, limit: limit}
	p.releaseLocal, _ = l.local.Try(limit.key(), 0)
	if !limit.Shared || l.scheduler == nil {
		return p
	}
	held, cancel := context.WithCancel(l.starts.life)
	p.releaseShared = cancel
	go func() {
		// The work is already running, so an error from the scheduler is ignored, and only this sidecar counts the work
		// against the limit. If the error persists, the next Acquire returns it.
		if release, err := l.scheduler.AcquirePermit(held, schedulerapi.Permit{Key: limit.key()}); err == nil {
			context.AfterFunc(held, release)
		}
	}()
	return p
}

// share turns a slot of the local semaphore into a Permit. For a shared limit, it also acquires a slot from the
// scheduler, and releases the local slot if that fails.
func (l *Limiter) share(ctx context.Context, limit Limit, releaseLocal func(), try bool) (*Permit, error) {
	p := &Permit{limiter: l, limit: limit, releaseLocal: releaseLocal}
	if !limit.Shared {
		return p, nil
	}
	err := errors.ErrUnsupported
	if l.scheduler != nil {
		p.releaseShared, err = l.scheduler.AcquirePermit(ctx, schedulerapi.Permit{Key: limit.key(), Limit: int32(min(limit.Size, math.MaxInt32)), Try: try})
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

// Permit is the right to run one piece of work, such as an activity, under one concurrency limit or rate.
type Permit struct {
	limiter *Limiter
	limit   Limit
	// releaseLocal frees the permit's slot in this sidecar's semaphore. releaseShared frees its slot in the scheduler,
	// and is nil if the scheduler does not count this limit.
	releaseLocal, releaseShared func()
	released                    atomic.Bool
}

// Release frees the permit. It does not block, and is idempotent. If the permit of a rate limit is released before
// Permits.Begin has recorded the start of the work, none of the rate is used up.
func (p *Permit) Release() {
	if p.released.Swap(true) {
		return
	}
	if p.releaseShared != nil {
		p.releaseShared()
	}
	p.releaseLocal()
}

// Permits has the permits of one piece of work, such as an activity: one for each limit that applies.
type Permits []*Permit

// Has reports whether one of the permits belongs to a limit, even if the limit's size has changed since.
func (all Permits) Has(limit Limit) bool {
	return slices.ContainsFunc(all, func(p *Permit) bool { return p.limit.key() == limit.key() })
}

// Begin records that the work starts now. Under each rate limit, the work then occupies a slot for one period, even if
// its permit is released earlier. Permits of concurrency limits stay held until Release. Call Begin immediately before
// the work, and do not run the work after an error. For a rate that replicas share, Begin blocks while the scheduler is
// down.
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

// withMargin returns how long a start counts against a rate: the period plus 2 %, or plus 100 ms if that is less. The
// margin covers varying delivery times. At 1 per second, if one start takes 15 ms to reach the app and the next 5 ms,
// the app would otherwise see them 990 ms apart. Virtual time has no margin, because tests advance it by exact periods.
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

// Probe implements testapi.Prober. If work waits in this sidecar for a rate limit, Probe tells `dapr test` when the
// limit will have room, so that the test treats the work like a pending timer. Work that waits in the scheduler for a
// shared limit is reported by the scheduler.
func (l *Limiter) Probe(_ context.Context, _ testapi.Probe, s *testapi.Status) {
	testapi.ProbeRates(&l.local, s)
}

// Forget discards this sidecar's record of recently started work, so that every rate limit has its full allowance
// again. It is for a reset under `dapr test`.
func (l *Limiter) Forget() { l.local.Forget() }
