package delivery

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/daprtest/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/internal/broker"
)

// trackers records the unacknowledged events of all subscriptions, so that "dapr test" can wait until none is left.
type trackers struct {
	mu  sync.Mutex
	all map[*tracker]struct{}
	// changes grows with every update of a tracked event or subscription, so that "dapr test" notices work that began and
	// ended between two of its polls.
	changes uint64
}

// tracker has a consumer's unsettled events, so that "dapr test" can wait until the consumer is idle. Outside a test the
// tracker is nil, and the setters, add and remove do nothing.
type tracker struct {
	*trackers // the shared lock guards all fields of the tracker
	consumer  *Consumer

	subscribed bool
	events     map[*event]*trackedEvent
	// awaitingRate is how many goroutines are waiting for the subscription's rate limit.
	awaitingRate int
}

// trackedEvent is a copy of an event's state, which "dapr test" polls. The event itself belongs to another goroutine.
type trackedEvent struct {
	id string
	// key is the event's value in the subscription's orderedBy field. Events with equal keys are delivered in order.
	key      string
	ordered  bool
	failures int
	err      error         // is the error of the last attempt
	outage   error         // is set while the event waits for its target
	pause    *retryBackoff // is nil unless the event waits for a retry
	admitted bool          // is set while the event does not need the subscription's limits to go on
}

// retryBackoff is the backoff delay of a failed event, during which a test run counts as idle. On real time, both fields
// are zero.
type retryBackoff struct {
	until time.Time
	end   context.CancelFunc
}

// startTracking lets "dapr test" see the consumer's unacknowledged events until end is called. Outside a test it does
// nothing.
func (c *Consumer) startTracking() (end func()) {
	if c.manager.o.Hooks == nil {
		return func() {}
	}
	ts := &c.manager.trackers
	c.tracker = &tracker{trackers: ts, consumer: c, events: make(map[*event]*trackedEvent)}
	ts.mu.Lock()
	defer ts.mu.Unlock()
	if ts.all == nil {
		ts.all = make(map[*tracker]struct{})
	}
	ts.all[c.tracker] = struct{}{}
	return func() { c.tracker.change(func() { delete(ts.all, c.tracker) }) }
}

func (t *tracker) change(f func()) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.changes++
	f()
}

func (t *tracker) setSubscribed(subscribed bool) { t.change(func() { t.subscribed = subscribed }) }

func (t *tracker) remove(e *event) { t.change(func() { delete(t.events, e) }) }

// setOutage records why the actor or workflow that should get the event is unavailable. A nil error clears the record.
func (t *tracker) setOutage(e *event, err error) { t.change(func() { t.events[e].outage = err }) }

func (t *tracker) setAdmitted(e *event, admitted bool) {
	t.change(func() {
		if held := t.events[e]; held != nil { // a replay is not tracked
			held.admitted = admitted
		}
	})
}

// awaitsRate reports whether the event waits for the subscription's rate, and so for the test to advance the clock. The
// caller holds the lock.
func (t *tracker) awaitsRate(held *trackedEvent) bool { return t.awaitingRate > 0 && !held.admitted }

func (t *tracker) add(e *event) {
	t.change(func() {
		held := &trackedEvent{id: e.ID()}
		if by := t.consumer.current.Load().OrderedBy; by != nil {
			held.key = string(e.At(by...))
			held.ordered = true
		}
		t.events[e] = held
	})
}

// sleepReal waits before the next attempt of an event, in real time. Nothing that a test does ends the delay.
func (t *tracker) sleepReal(ctx context.Context, e *event, failures int, delay time.Duration, err error) {
	t.change(func() {
		held := t.events[e]
		held.failures = failures
		held.err = err
		held.pause = new(retryBackoff)
	})
	backoff.Sleep(ctx, delay)
	t.change(func() { t.events[e].pause = nil })
}

// sleepVirtual waits before the next attempt of an event, in virtual time.
func (t *tracker) sleepVirtual(ctx context.Context, e *event, failures int, usual time.Duration, err error) {
	hooks := t.consumer.manager.o.Hooks
	t.change(func() {
		held := t.events[e]
		held.failures = failures
		held.err = err
	})
	if failures <= testhooks.QuickRetries {
		backoff.Sleep(ctx, testhooks.Shorten(failures, usual))
		return
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	p := &retryBackoff{until: hooks.Now().Add(usual), end: end}
	t.change(func() { t.events[e].pause = p })
	hooks.SleepUntil(ctx, p.until)
	t.change(func() { t.events[e].pause = nil })
}

// Probe adds the unfinished work of all consumers to the status by which "dapr test" decides whether the sidecar is
// idle.
func (m *Manager) Probe(ctx context.Context, p testhooks.Probe, s *testhooks.Status) {
	m.o.Limiter.Probe(ctx, p, s)
	if p.OnlyWaiters {
		return
	}
	if app := m.o.App; app != nil && app.Health() != nil && !app.Health().Healthy() {
		s.Add(testhooks.Waiting, "the app gets no events, because its health checks fail")
	}
	ts := &m.trackers
	ts.mu.Lock()
	all := slices.Collect(maps.Keys(ts.all))
	ts.mu.Unlock()
	for _, t := range all {
		t.probe(ctx, p, s)
	}
	ts.mu.Lock()
	defer ts.mu.Unlock()
	s.Count += ts.changes
}

func (t *tracker) probe(ctx context.Context, p testhooks.Probe, s *testhooks.Status) {
	c := t.consumer
	topic := fmt.Sprintf("the topic %s of %s", c.topic, c.broker.Name)
	var unsettled int
	var err error
	if u, ok := c.broker.PubSub.(broker.Unsettler); ok {
		unsettled, err = u.Unsettled(ctx, c.broker.Prefix+c.topic)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case !t.subscribed:
		s.Add(testhooks.Running, "the subscription to "+topic+" is not ready")
	case err != nil:
		s.Add(testhooks.Running, fmt.Sprintf("the events of %s cannot be counted: %v", topic, err))
	case t.awaitingRate > 0:
		// The events at the broker wait for the rate too. Like a timer, such a wait is no unfinished work, and the
		// limiter reports when the wait ends.
	case unsettled > len(t.events) && !c.broker.VirtualTime: // a real broker may hold a failed event for any time
		s.Add(testhooks.Waiting, "events of "+topic+" wait at the broker")
	case unsettled > len(t.events):
		s.Add(testhooks.Running, "events of "+topic+" wait at the broker")
	}
	pausedKeys, active := t.endBackoffs(p.Retry)
	kind := testhooks.Running
	noneFollows := unsettled <= len(t.events) || t.awaitingRate > 0
	if noneFollows && c.batcher != nil {
		collected := c.batcher.flushIfCollected(active, p.Flush)
		if collected {
			kind = testhooks.Collected
		}
	}
	for _, held := range t.events {
		event := "the event " + held.id + " of " + topic
		switch {
		case held.pause != nil:
			s.Add(testhooks.Waiting, event+held.failure())
		case t.awaitsRate(held):
		case held.outage != nil:
			s.Add(kind, fmt.Sprintf("%s waits for %v", event, held.outage))
		case held.err != nil:
			s.Add(kind, event+held.failure())
		case pausedKeys[held.key]:
			s.Add(testhooks.Waiting, event+" waits for an earlier one")
		default:
			s.Add(kind, event+" is not acknowledged")
		}
	}
}

func (e *trackedEvent) failure() string {
	return fmt.Sprintf(" has failed %d times: %v", e.failures, e.err)
}

// endBackoff ends a backoff delay on virtual time. The caller holds the lock of the tracker.
func (e *trackedEvent) endBackoff() {
	e.pause.end()
	e.pause = nil
}

// endBackoffs ends the virtual backoff delays that are over, or every virtual delay if all is set. pausedKeys has the
// keys of the ordered events that still back off. active counts the events that wait neither for a backoff, nor behind a
// paused key, nor for the rate. The caller holds the lock.
func (t *tracker) endBackoffs(all bool) (pausedKeys map[string]bool, active int) {
	now := t.consumer.manager.o.Hooks.Now()
	pausedKeys = make(map[string]bool)
	for _, held := range t.events {
		if held.pause == nil {
			continue
		}
		due := all || !held.pause.until.After(now)
		if due && t.consumer.broker.VirtualTime {
			held.endBackoff()
		} else if held.ordered {
			pausedKeys[held.key] = true
		}
	}
	for _, held := range t.events {
		if held.pause == nil && !pausedKeys[held.key] && !t.awaitsRate(held) {
			active++
		}
	}
	return pausedKeys, active
}

// flushIfCollected reports whether the pending batches hold at least the given number of events, so that no further
// event is on its way. With flush, such batches are sent at once.
func (q *batcher) flushIfCollected(events int, flush bool) (collected bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	pending := 0
	for _, b := range q.pending {
		pending += len(b.entries)
	}
	collected = pending >= events
	if collected && flush {
		for key := range q.pending {
			q.flush(key)
		}
	}
	return collected
}
