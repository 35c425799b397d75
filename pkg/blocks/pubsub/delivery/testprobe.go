package delivery

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// trackers records the unacknowledged events of all subscriptions, so that "dapr test" can wait until none is left.
type trackers struct {
	mu  sync.Mutex
	all map[*tracker]struct{}
	// changes grows with every update of a tracked event or subscription, so that "dapr test" notices work that began and
	// ended between two of its polls.
	changes uint64
}

// tracker records a consumer's unacknowledged events, so that "dapr test" can wait until the consumer is idle. Outside
// a test the tracker is nil, and its methods that record a change do nothing.
type tracker struct {
	// The trackers of all consumers share one lock, which guards all fields of each tracker.
	*trackers
	consumer *Consumer

	subscribed bool
	events     map[*event]*trackedEvent
	// awaitingRate is how many goroutines are waiting for the subscription's rate limit.
	awaitingRate int
}

// trackedEvent is a copy of an event's state, which "dapr test" polls. The event itself belongs to another goroutine.
type trackedEvent struct {
	id string
	// key is the value of the event's field that orderedBy names. Events with equal keys are delivered in order.
	key      string
	ordered  bool
	failures int
	// err is the error of the event's last failed attempt, or nil.
	err error
	// outage is why the event's actor or workflow is unavailable, or nil.
	outage error
	// pause is the backoff delay before the event's next retry, or nil if the event is not backing off.
	pause *retryBackoff
	// admitted says that the event has passed the subscription's rate and maxConcurrent, or is not subject to them.
	admitted bool
}

// retryBackoff is the backoff delay of a failed event, during which "dapr test" counts the sidecar as idle. The fields
// let the test end a delay in virtual time, and are zero for a delay in real time.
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
		// A dead letter that is being replayed has no entry among the tracked events.
		if held := t.events[e]; held != nil {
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

// sleepVirtual waits before the next attempt of an event, until the virtual clock of "dapr test" has passed the delay.
// The first testapi.QuickRetries retries instead wait briefly in real time, without the test advancing the clock.
func (t *tracker) sleepVirtual(ctx context.Context, e *event, failures int, usual time.Duration, err error) {
	hooks := t.consumer.manager.o.Hooks
	t.change(func() {
		held := t.events[e]
		held.failures = failures
		held.err = err
	})
	if failures <= testapi.QuickRetries {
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
func (m *Manager) Probe(ctx context.Context, p testapi.Probe, s *testapi.Status) {
	m.o.Limiter.Probe(ctx, p, s)
	if p.OnlyWaiters {
		return
	}
	if m.o.App.State() == app.Unhealthy {
		s.Add(testapi.Waiting, "the app gets no events, because its health checks fail")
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

func (t *tracker) probe(ctx context.Context, p testapi.Probe, s *testapi.Status) {
	c := t.consumer
	topic := fmt.Sprintf("the topic %s of %s", c.topic, c.broker.Name)
	var unsettled int
	var err error
	if c.broadcast != nil {
		unsettled, err = c.broadcast.Unsettled(ctx, c.broker.Prefix+c.topic)
	} else if u, ok := c.broker.PubSub.(broker.Unsettler); ok {
		unsettled, err = u.Unsettled(ctx, c.broker.Prefix+c.topic)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if c.broadcast != nil { // its count lacks the events that the consumer has
		unsettled += len(t.events)
	}
	switch {
	case !t.subscribed:
		s.Add(testapi.Running, "the subscription to "+topic+" is not ready")
	case err != nil:
		s.Add(testapi.Running, fmt.Sprintf("the events of %s cannot be counted: %v", topic, err))
	case t.awaitingRate > 0:
		// While the subscription's rate limit is used up, the backlog at the broker cannot be delivered either.
		// "dapr test" treats that wait like a timer, not as unfinished work, and learns from the limiter when the wait
		// ends.
	case unsettled > len(t.events) && !c.broker.VirtualTime:
		// A broker that does not follow the test's clock may delay a failed event for any time, so its events are
		// reported as waiting, not as running work.
		s.Add(testapi.Waiting, "events of "+topic+" wait at the broker")
	case unsettled > len(t.events):
		s.Add(testapi.Running, "events of "+topic+" wait at the broker")
	}
	pausedKeys, active := t.endBackoffs(p.Retry)
	kind := testapi.Running
	noneFollows := unsettled <= len(t.events) || t.awaitingRate > 0
	if noneFollows && c.batcher != nil {
		collected := c.batcher.flushIfCollected(active, p.Flush)
		if collected {
			kind = testapi.Collected
		}
	}
	for _, held := range t.events {
		event := "the event " + held.id + " of " + topic
		switch {
		case held.pause != nil:
			s.Add(testapi.Waiting, event+held.failure())
		case t.awaitsRate(held):
		case held.outage != nil:
			s.Add(kind, fmt.Sprintf("%s waits for %v", event, held.outage))
		case held.err != nil:
			s.Add(kind, event+held.failure())
		case pausedKeys[held.key]:
			s.Add(testapi.Waiting, event+" waits for an earlier one")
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

// endBackoffs lets failed events retry if their backoff delay in virtual time is over, or regardless of that delay if
// all is set. pausedKeys has the ordering keys of the events that still back off. active counts the events that can
// proceed: those that wait neither for a backoff, nor behind an event with a paused key, nor for the rate limit. The
// caller holds the lock.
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

// flushIfCollected reports whether all deliverable events, whose number is events, already wait in unsent bulk
// requests. If so, and if flush is set, the requests are sent at once, so that "dapr test" need not wait for
// maxAwaitDurationMs.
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
