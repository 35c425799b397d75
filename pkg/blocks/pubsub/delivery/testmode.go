package delivery

import (
	"context"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// deliveryHooks are the points at which "dapr test" changes the delivery of a consumer's events. The goroutines of all
// events call the methods concurrently. Only the methods that take a context may block.
type deliveryHooks interface {
	// now returns the current time for checking whether an event has expired. Under "dapr test", the time is virtual.
	now() time.Time
	// discardsEvents reports whether events are acknowledged without being delivered, as during the reset of a test.
	discardsEvents() bool
	// beforeCall returns the function that injects faults into one attempt (outbound.Target.Fault), or nil.
	beforeCall(e *event) func(context.Context) error
	// afterSuccess is called once, when the app has processed the event. The hook may send a duplicate of the event,
	// and returns the final outcome. ctx ends with the subscription, and eventCtx also when the driver cancels the
	// delivery.
	afterSuccess(ctx, eventCtx context.Context, e *event) outcome
	// sleep waits before the next attempt of an event that the sidecar keeps, or until ctx ends. failures is how
	// often the event has failed, and err is the last error.
	sleep(ctx context.Context, e *event, failures int, delay time.Duration, err error)
}

func newDeliveryHooks(c *Consumer) deliveryHooks {
	if c.broker.Hooks == nil {
		return noHooks{}
	}
	return testHooks{c}
}

// noHooks leaves deliveries unchanged outside "dapr test": it uses real time and injects no faults.
type noHooks struct{}

func (noHooks) now() time.Time { return time.Now() }

func (noHooks) discardsEvents() bool { return false }

func (noHooks) beforeCall(*event) func(context.Context) error { return nil }

func (noHooks) afterSuccess(_, _ context.Context, _ *event) outcome { return outcome{action: accept} }

func (noHooks) sleep(ctx context.Context, _ *event, _ int, delay time.Duration, _ error) {
	backoff.Sleep(ctx, delay)
}

// testHooks applies the clock and the faults of "dapr test" to deliveries. The sidecar's own messages, such as those of
// the outbox, get no faults.
type testHooks struct{ *Consumer }

func (h testHooks) now() time.Time { return h.broker.Hooks.Now() }

// discardsEvents is true while "dapr test" empties the broker for a reset.
func (h testHooks) discardsEvents() bool { return h.broker.Hooks.Drops(h.broker.NATSURL) }

func (h testHooks) beforeCall(e *event) func(context.Context) error {
	if h.current.Load().Internal {
		return nil
	}
	return outbound.Inject(h.broker.Hooks, testapi.Site{Name: e.Topic})
}

// afterSuccess sends the event a second time if an injected fault requests a duplicate. The duplicate has its own
// retries.
func (h testHooks) afterSuccess(ctx, eventCtx context.Context, e *event) outcome {
	if h.current.Load().Internal {
		return outcome{action: accept}
	}
	duplicate := h.broker.Hooks.Duplicates(ctx, testapi.Site{Component: h.broker.Name, Name: e.Topic})
	if !duplicate {
		return outcome{action: accept}
	}
	return e.sendWithRetries(ctx, eventCtx, 0)
}

func (h testHooks) sleep(ctx context.Context, e *event, failures int, delay time.Duration, err error) {
	if h.broker.VirtualTime {
		h.tracker.sleepVirtual(ctx, e, failures, delay, err)
		return
	}
	h.tracker.sleepReal(ctx, e, failures, delay, err)
}

// Drain is called when "dapr test" resets the sidecar, and returns how many events are still to be discarded. Drain
// clears the cached dead-letter counts and the usage of the rate limits. Failed events of the test's own broker stop
// backing off, and are then discarded. The events of other brokers are still delivered to the app.
func (m *Manager) Drain() (found int) {
	m.o.Limiter.Forget()
	ts := &m.trackers
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for t := range ts.all {
		if br := t.consumer.broker; len(t.events) > 0 && br.Hooks.Drops(br.NATSURL) {
			found += len(t.events)
		}
		t.consumer.LastCount.Store(nil)
		for _, held := range t.events {
			if held.pause != nil && t.consumer.broker.VirtualTime {
				held.endBackoff()
			}
		}
	}
	return found
}
