package delivery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/limiter"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// Each attempt to deliver an event needs a slot in this sidecar's concurrency limit, and then a permit of each limit
// that all replicas share: the subscription's rate and maxConcurrent. The consumer of an unordered subscription reads
// the next event only when the previous event has its slot and permits, so a backlog waits at the broker.

// limitsOf returns the subscription's rate and maxConcurrent, in the order in which an event acquires their permits.
// The rate is first, because its permit counts only when the attempt begins. In the opposite order, an event would
// occupy a permit of maxConcurrent for as long as it waits for the rate.
//
// A broadcast has its limits in each replica, because a replica that hangs would otherwise stop the others.
func limitsOf(s *subscription.Subscription) (limits []limiter.Limit) {
	key := fmt.Sprintf("subscription %q %q", s.PubsubName, s.Topic)
	if rate := s.Limits.Rate; rate.Count > 0 {
		limits = append(limits, limiter.Limit{Key: key, Size: rate.Count, Period: rate.Period, Shared: !s.Broadcast})
	}
	if most := s.Limits.MaxConcurrent; most > 0 {
		limits = append(limits, limiter.Limit{Key: key, Size: most, Shared: !s.Broadcast})
	}
	return limits
}

// limitSet is one version of a subscription's rate and maxConcurrent. A hot reload that changes either limit cancels
// the waits for the old set, and creates a new set.
type limitSet struct {
	all []limiter.Limit
	// minSize is the fewest bytes that an event counts against the topic's memory limit, which thus also caps the
	// number of events.
	minSize int
	valid   context.Context //nolint:containedctx // a change of the limits ends the context, and so all waits for the old limits
	expire  context.CancelFunc
}

// switchTo applies a changed subscription to the waiting events. Running attempts finish with the old subscription.
// Calls of switchTo must not overlap.
func (c *Consumer) switchTo(s *subscription.Subscription) {
	c.current.Store(s)
	limits := &limitSet{all: limitsOf(s)}
	minLimit, maxLimit := slotBounds(c.broker, s)
	callsForEach := c.callsApp() && !s.HasTargets() && !s.BulkSubscribe.Enabled
	if most := c.manager.o.AppConcurrency; most > 0 && callsForEach && len(limits.all) > 0 {
		// This sidecar's concurrency is capped at the app's own limit. With maxConcurrent 50 and an app that takes 2
		// calls at a time, 48 waiting events would otherwise hold permits of maxConcurrent that other replicas could
		// use.
		minLimit, maxLimit = min(minLimit, most), min(maxLimit, most)
	}
	if old := c.limits.Load(); old == nil || !slices.Equal(old.all, limits.all) {
		limits.minSize = maxHeldBytes / max(maxHeld, maxLimit)
		limits.valid, limits.expire = context.WithCancel(context.Background())
		c.limits.Store(limits)
		if old != nil {
			old.expire()
		}
	}
	if c.batcher != nil {
		c.batcher.resize(c.broker, s)
	}
	c.slots.resize(minLimit, maxLimit)
}

// callsApp reports whether the consumer delivers events by calling the app's port. The result is false for a streaming
// subscription, and in a sidecar without an app.
func (c *Consumer) callsApp() bool {
	return c.manager.o.App != nil && c.current.Load().Type != subscription.Streaming
}

// lacksPermits reports whether the event must wait for the subscription's limits. The limits do not apply to a session
// of "dapr run --join", because a permit held at a breakpoint would hold up all replicas.
func (e *event) lacksPermits() bool {
	limits := e.consumer.limits.Load()
	return len(limits.all) > 0 && e.permitsOf != limits && e.recipient == ownApp{}
}

// renewPermits waits until the subscription's current rate and maxConcurrent admit the event. If ctx ends or the limits
// change first, e.permits is left nil.
func (e *event) renewPermits(ctx context.Context) {
	c := e.consumer
	e.releasePermits()
	limits := c.limits.Load()
	e.permits = c.acquirePermits(ctx, limits, c.callsApp() && e.targetRoute() == nil)
	if e.permits != nil {
		e.permitsOf = limits
	}
}

// acquirePermits waits for a permit of each of the subscription's limits, rate and maxConcurrent. It returns nil if ctx
// ends or a reload changes the limits first.
//
// With forApp, the permits are requested only when the app is below its own concurrency limit, so that a busy replica
// leaves the permits to idle replicas. The app's capacity is not reserved: if another call takes that capacity
// meanwhile, the event waits for the app while holding its permits.
func (c *Consumer) acquirePermits(ctx context.Context, limits *limitSet, forApp bool) (permits limiter.Permits) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stopWatching := context.AfterFunc(limits.valid, cancel)
	defer stopWatching()
	// The sidecar's concurrency limit must not grow during this wait, because more events would only wait for the
	// subscription's rate or maxConcurrent too.
	c.slots.waitingForApp.Add(1)
	defer c.slots.waitingForApp.Add(-1)
	defer c.progress.awaitLimits()()
	if forApp {
		// An error, such as that of an unhealthy app, is ignored here, because the attempt to deliver reports it.
		if release, err := c.manager.o.App.Reserve(ctx); err == nil {
			release()
		}
	}
	for len(permits) < len(limits.all) {
		permit, err := c.acquirePermit(ctx, limits.all[len(permits)])
		switch {
		case err == nil:
			permits = append(permits, permit)
		case ctx.Err() != nil:
			permits.Release()
			return nil
		default:
			c.progress.failure.Store(&err)
			c.blockedLog.Do(func() {
				c.report.Log.Warn("events wait for their limit", "component", c.broker.Name, "topic", c.topic, "error", err)
			})
			backoff.Sleep(ctx, backoff.Jitter(time.Second))
		}
	}
	return permits
}

func (c *Consumer) acquirePermit(ctx context.Context, limit limiter.Limit) (*limiter.Permit, error) {
	if c.tracker == nil || limit.Period == 0 {
		return c.manager.o.Limiter.Acquire(ctx, limit)
	}
	// "dapr test" counts the sidecar as idle while an event waits for the subscription's rate limit. That is right if
	// the rate is used up until a known time, but wrong while the limiter is still connecting to the scheduler. So the
	// wait is recorded only after the limiter has returned the time of the next permit.
	for ; ctx.Err() == nil; backoff.Sleep(ctx, 10*time.Millisecond) {
		permit, until, err := c.manager.o.Limiter.Try(ctx, limit)
		if permit != nil || err != nil {
			return permit, err
		}
		if !until.IsZero() {
			break
		}
	}
	c.tracker.change(func() { c.tracker.awaitingRate++ })
	defer c.tracker.change(func() { c.tracker.awaitingRate-- })
	return c.manager.o.Limiter.Acquire(ctx, limit)
}

// beginPermits counts the attempt against the subscription's rate limit, and refund undoes the count. An error wraps
// events.ErrUnavailable, so the event waits and uses up no retry.
func (e *event) beginPermits(ctx context.Context) (refund func(), err error) {
	refund, err = e.permits.BeginRefundable(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", events.ErrUnavailable, err)
	}
	return refund, nil
}

// followLimits counts a running call against a concurrency limit that a reload adds during the call. For example, if
// maxConcurrent 3 is added while 10 calls run, all 10 get a permit despite the limit, and no replica starts another
// call until 8 have ended.
//
// The permit is released when ctx ends. The caller calls stop after the call.
func (e *event) followLimits(ctx context.Context) (stop func() bool) {
	c, held, isLimited := e.consumer, e.permits, e.recipient == ownApp{}
	return context.AfterFunc(c.limits.Load().valid, func() {
		for isLimited && ctx.Err() == nil {
			limits := c.limits.Load()
			for _, limit := range limits.all {
				if limit.Period == 0 && !held.Has(limit) {
					context.AfterFunc(ctx, c.manager.o.Limiter.Force(limit).Release)
					return
				}
			}
			select {
			case <-limits.valid.Done():
			case <-ctx.Done():
			}
		}
	})
}

// hasReached reports whether an attempt with this result may have given the app work. Only such attempts count against
// the rate, so an outage of the app does not use up a rate such as 20 per hour.
func hasReached(r *subscription.Route, err error) bool {
	switch {
	case err == nil, errors.Is(err, errNoResponse):
		return true
	case r.Target != nil && r.Target.Kind != pubsubrule.InvokeActor:
		// A failed call to a workflow does not count against the rate limit. If the workflow has stored the event
		// despite the error, the redelivery succeeds and is counted then.
		return false
	}
	return !AppUnavailable(err) && !unusable(err)
}

func (e *event) releasePermits() {
	e.permits.Release()
	e.permits = nil
	e.permitsOf = nil
}

// awaitLimits records that an event waits for the subscription's rate or maxConcurrent, until end is called.
func (p *progress) awaitLimits() (end func()) {
	if p.limited.Add(1) == 1 {
		p.limitMoved.Store(time.Now().UnixNano())
	}
	return func() {
		p.limitMoved.Store(time.Now().UnixNano())
		p.limited.Add(-1)
	}
}

// whyLimitsStall returns a message for the user if the subscription's rate or maxConcurrent has let no event through
// for too long, and otherwise "". Too long is one period of the rate plus the 5 minutes of slowHandler: 65 minutes for
// a rate of 1 per hour.
func (c *Consumer) whyLimitsStall() string {
	patience := c.current.Load().Limits.Rate.Period + slowHandler
	if time.Since(time.Unix(0, c.progress.limitMoved.Load())) < patience {
		return ""
	}
	return fmt.Sprintf("no event has got past the subscription's %s or %s for %s: check the scheduler, and the handlers of all replicas",
		pubsubrule.MaxConcurrentKey, pubsubrule.RateKey, patience)
}
