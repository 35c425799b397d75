package pubsub

import (
	"context"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/daprtest/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// deliveryHooks are the points at which "dapr test" changes the delivery of a consumer's events. The goroutine of each
// event calls them, so they are safe for concurrent use. Only the methods that take a context may block.
type deliveryHooks interface {
	// now returns the time by which events expire.
	now() time.Time
	// discardsEvents reports whether events are acknowledged without a further attempt.
	discardsEvents() bool
	// beforeCall returns the function that injects faults into one attempt (outbound.Target.Fault), or nil.
	beforeCall(e *event) func(context.Context) error
	// afterSuccess is called once, when the app has processed the event, with the contexts of event.deliver. It may
	// send the event again, and returns its outcome.
	afterSuccess(ctx, eventCtx context.Context, e *event) outcome
	// sleep waits before the next attempt of an event that the sidecar keeps, or until ctx ends. failures is how
	// often the event has failed, and err is the last error.
	sleep(ctx context.Context, e *event, failures int, delay time.Duration, err error)
}

func newDeliveryHooks(c *consumer) deliveryHooks {
	if c.broker.hooks == nil {
		return noHooks{}
	}
	return testHooks{c}
}

// noHooks are the deliveryHooks outside "dapr test".
type noHooks struct{}

func (noHooks) now() time.Time                                      { return time.Now() }
func (noHooks) discardsEvents() bool                                { return false }
func (noHooks) beforeCall(*event) func(context.Context) error       { return nil }
func (noHooks) afterSuccess(_, _ context.Context, _ *event) outcome { return outcome{action: accept} }

func (noHooks) sleep(ctx context.Context, _ *event, _ int, delay time.Duration, _ error) {
	backoff.Sleep(ctx, delay)
}

// testHooks are the deliveryHooks under "dapr test". Faults are not injected into the messages of other blocks.
type testHooks struct{ *consumer }

func (h testHooks) now() time.Time { return h.broker.hooks.Now() }

// discardsEvents is true while a reset empties the broker.
func (h testHooks) discardsEvents() bool { return h.broker.hooks.Drops(h.broker.natsURL) }

func (h testHooks) beforeCall(e *event) func(context.Context) error {
	if h.current.Load().internal {
		return nil
	}
	return outbound.Inject(h.broker.hooks, testhooks.Site{Name: e.topic})
}

// afterSuccess sends the event a second time if an injected fault requests a duplicate. The duplicate has its own retries.
func (h testHooks) afterSuccess(ctx, eventCtx context.Context, e *event) outcome {
	if h.current.Load().internal {
		return outcome{action: accept}
	}
	duplicate := h.broker.hooks.Duplicates(ctx, testhooks.Site{Component: h.broker.name, Name: e.topic})
	if !duplicate {
		return outcome{action: accept}
	}
	return e.sendWithRetries(ctx, eventCtx, 0)
}

func (h testHooks) sleep(ctx context.Context, e *event, failures int, delay time.Duration, err error) {
	if h.broker.virtualTime {
		h.tracker.sleepVirtual(ctx, e, failures, delay, err)
		return
	}
	h.tracker.sleepReal(ctx, e, failures, delay, err)
}

// chooseClock puts the broker of a test run on virtual time. A broker that --real keeps has its normal retries,
// because that is what the user wants to test. The caller has set the broker's Behaviour.
func (br *broker) chooseClock() {
	br.virtualTime = br.hooks.OwnsBroker(br.natsURL)
	if br.virtualTime {
		// The sidecar keeps failed events, because the broker's redelivery would not follow the virtual clock.
		br.Redelivery = Never
		return
	}
	for _, target := range []*outbound.Target{br.publishTarget, br.appTarget} {
		shortened := target.Declared
		target.Declared = func() *resiliency.Policies { return shortened().InRealTime() }
	}
}

// callUnderTest replaces publication.call under "dapr test". It also injects faults.
func (p *publication) callUnderTest(ctx context.Context, attempt func(context.Context) error) error {
	br := p.broker
	target := *p.target
	target.Fault = outbound.Inject(br.hooks, testhooks.Site{Component: br.name, Name: p.topic})
	return outbound.Do(inEra(ctx, br.hooks.Era()), &target, 0, attempt)
}

// recordUnderTest adds a published event to the records of "dapr test".
func (p *publication) recordUnderTest(req *contrib.PublishRequest) {
	br := p.broker
	if _, internal := br.internalTopics.Load(p.topic); internal {
		return
	}
	published := testhooks.Event{Time: p.testStart, Pubsub: br.name, Topic: p.topic}
	if e, err := publishedEvent(req, br.name, p.topic); err == nil {
		published.Data = e.at(contrib.DataField)
		published.CloudEvent = e.body
	}
	br.hooks.RecordEvent(published)
}

var _ testhooks.Drainer = (*Block)(nil)

// Drain implements testhooks.Drainer. It resets the dead-letter counts and the rate limits, and ends the backoff delays
// of the failed events of the run's own broker, so that their next attempt drops them. The events of other brokers go
// on to the app.
func (b *Block) Drain(context.Context) (found int, err error) {
	b.o.Limiter.Forget()
	ts := &b.trackers
	ts.mu.Lock()
	defer ts.mu.Unlock()
	for t := range ts.all {
		if br := t.consumer.broker; len(t.events) > 0 && br.hooks.Drops(br.natsURL) {
			found += len(t.events)
		}
		t.consumer.lastCount.Store(nil)
		for _, held := range t.events {
			if held.pause != nil && t.consumer.broker.virtualTime {
				held.endBackoff()
			}
		}
	}
	return found, nil
}
