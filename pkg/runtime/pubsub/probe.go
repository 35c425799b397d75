package pubsub

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/testhooks"
)

// Unsettler is implemented by drivers that know what is on its way to the app. Without it, "dapr test" waits only for
// the events that have reached the sidecar.
type Unsettler interface {
	// Unsettled returns how many events of a subscribed topic the app has not acknowledged. They include each event
	// whose Publish has returned, in any process. It may block until ctx ends.
	Unsettled(ctx context.Context, topic string) (int, error)
}

var _ testhooks.Prober = (*Block)(nil)

// trackers has the tracker of each running consumer under "dapr test".
type trackers struct {
	mu      sync.Mutex
	all     map[*tracker]struct{}
	changes uint64
}

// tracker has the events of a consumer. The methods that the consumer always calls do nothing if it is nil.
type tracker struct {
	*trackers // its lock protects the tracker
	consumer  *consumer

	subscribed bool
	events     map[*event]*trackedEvent
}

// trackedEvent describes an event, which itself belongs to another goroutine.
type trackedEvent struct {
	id string
	// key is shared by the events that keep their order, if the subscription is ordered.
	key     string
	ordered bool
	// err is that of the last attempt.
	failures int
	err      error
	pause    *longPause // or nil
}

// longPause is the pause of an event that keeps failing. Its fields are set only on virtual time.
type longPause struct {
	until time.Time
	end   context.CancelFunc
}

// startTracking gives the consumer a tracker under "dapr test".
func (c *consumer) startTracking() (end func()) {
	if c.block.o.Hooks == nil {
		return func() {}
	}
	ts := &c.block.trackers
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
func (t *tracker) remove(e *event)               { t.change(func() { delete(t.events, e) }) }

func (t *tracker) add(e *event) {
	t.change(func() {
		held := &trackedEvent{id: e.id()}
		if by := t.consumer.current.Load().orderedBy; by != nil {
			held.key, held.ordered = string(e.at(by...)), true
		}
		t.events[e] = held
	})
}

// sleepReal waits before the next attempt of an event, in real time. Nothing that a test does ends the pause.
func (t *tracker) sleepReal(ctx context.Context, e *event, failures int, pause time.Duration, err error) {
	t.change(func() {
		held := t.events[e]
		held.failures, held.err, held.pause = failures, err, new(longPause)
	})
	backoff.Sleep(ctx, pause)
	t.change(func() { t.events[e].pause = nil })
}

// sleepVirtual waits before the next attempt of an event, in virtual time.
func (t *tracker) sleepVirtual(ctx context.Context, e *event, failures int, usual time.Duration, err error) {
	hooks := t.consumer.block.o.Hooks
	t.change(func() { t.events[e].failures, t.events[e].err = failures, err })
	if failures <= testhooks.QuickRetries {
		backoff.Sleep(ctx, testhooks.Shorten(failures, usual))
		return
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	p := &longPause{until: hooks.Now().Add(usual), end: end}
	t.change(func() { t.events[e].pause = p })
	hooks.SleepUntil(ctx, p.until)
	t.change(func() { t.events[e].pause = nil })
}

// Probe implements testhooks.Prober.
func (b *Block) Probe(ctx context.Context, p testhooks.Probe, s *testhooks.Status) {
	if p.OnlyWaiters {
		return
	}
	if app := b.o.App; app != nil && app.Health() != nil && !app.Health().Healthy() {
		s.Add(testhooks.Waiting, "the app gets no events, because its health checks fail")
	}
	ts := &b.trackers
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
	topic := fmt.Sprintf("the topic %s of %s", c.topic, c.broker.name)
	var unsettled int
	var err error
	if u, ok := c.broker.PubSub.(Unsettler); ok {
		unsettled, err = u.Unsettled(ctx, c.broker.prefix+c.topic)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case !t.subscribed:
		s.Add(testhooks.Running, "the subscription to "+topic+" is not ready")
	case err != nil:
		s.Add(testhooks.Running, fmt.Sprintf("the events of %s cannot be counted: %v", topic, err))
	case unsettled > len(t.events) && !c.broker.virtualTime: // a failed one may wait there for any time
		s.Add(testhooks.Waiting, "events of "+topic+" wait at the broker")
	case unsettled > len(t.events):
		s.Add(testhooks.Running, "events of "+topic+" wait at the broker")
	}
	pausedKeys, active := t.endPauses(p.Retry)
	kind := testhooks.Running
	if unsettled <= len(t.events) && c.batcher.collected(active, p.Flush) {
		kind = testhooks.Collected
	}
	for _, held := range t.events {
		switch event := "the event " + held.id + " of " + topic; {
		case held.pause != nil:
			s.Add(testhooks.Waiting, event+held.failure())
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

// endPauses ends the virtual pauses that are over, or all. It returns the keys of the ordered events that still pause,
// and counts the events that neither pause nor wait for such an event. The caller holds the lock.
func (t *tracker) endPauses(all bool) (pausedKeys map[string]bool, active int) {
	now, pausedKeys := t.consumer.block.o.Hooks.Now(), make(map[string]bool)
	for _, held := range t.events {
		if pause := held.pause; pause != nil && t.consumer.broker.virtualTime && (all || !pause.until.After(now)) {
			pause.end()
			held.pause = nil
		} else if pause != nil && held.ordered {
			pausedKeys[held.key] = true
		}
	}
	for _, held := range t.events {
		if held.pause == nil && !pausedKeys[held.key] {
			active++
		}
	}
	return pausedKeys, active
}

// collected reports whether the pending batches have so many events, and then sends them if flush is set. q may be nil.
func (q *batcher) collected(events int, flush bool) bool {
	if q == nil {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, b := range q.pending {
		events -= len(b.entries)
	}
	if events <= 0 && flush {
		for _, b := range q.pending {
			close(b.full)
		}
		clear(q.pending)
	}
	return events <= 0
}
