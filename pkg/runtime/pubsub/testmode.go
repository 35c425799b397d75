package pubsub

import (
	"context"

	contribmetadata "github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

type eraKey struct{}

// Era returns a text that a driver with Behaviour.IgnoresKnownIDs adds to the ID of an event, so that a test can use
// the IDs of an earlier one after a reset. ctx is that of Publish. The text is empty outside "dapr test".
func Era(ctx context.Context) string {
	era, _ := ctx.Value(eraKey{}).(string)
	return era
}

// chooseClock puts the broker of a test run on virtual time. One that --real keeps is retried as it is outside a test,
// because that is what the user wants to test.
func (br *broker) chooseClock() {
	if br.virtualTime = br.hooks.OwnsBroker(br.natsURL); br.virtualTime {
		return
	}
	for _, target := range []*outbound.Target{br.publishTarget, br.appTarget} {
		shortened := target.Declared
		target.Declared = func() *resiliency.Policies { return shortened().InRealTime() }
	}
}

// publishUnderTest publishes under "dapr test": it applies the faults and records the event. topic is the name that apps
// use, and attempt calls the driver.
func (br *broker) publishUnderTest(ctx context.Context, topic string, req *contrib.PublishRequest, attempt func(context.Context) error) error {
	target, start := *br.publishTarget, br.hooks.Now() // an event comes before those that it causes
	target.Fault = outbound.Inject(br.hooks, testhooks.Site{Component: br.name, Name: topic})
	err := outbound.Do(context.WithValue(ctx, eraKey{}, br.hooks.Era()), &target, 0, attempt)
	if _, internal := br.internalTopics.Load(topic); err != nil || internal {
		return err
	}
	published := testhooks.Event{Time: start, Pubsub: br.name, Topic: topic}
	raw, _ := contribmetadata.IsRawPayload(req.Metadata) // encode has checked it
	if e, err := toCloudEvent(&Delivery{NewMessage: &contrib.NewMessage{Data: req.Data}}, br.name, topic, raw); err == nil {
		published.Data, published.CloudEvent = e.at(contrib.DataField), e.body
	}
	br.hooks.RecordEvent(published)
	return nil
}

// duplicated reports whether a fault makes the app get the event again.
func (e *event) duplicated(ctx context.Context, s *subscription) bool {
	br := e.consumer.broker
	return br.hooks != nil && !s.internal && br.hooks.Duplicates(ctx, testhooks.Site{Component: br.name, Name: e.topic})
}

var _ testhooks.Drainer = (*Block)(nil)

// Drain implements testhooks.Drainer. It forgets the counts of dead letters, and ends the pauses of the failed events
// of the run's own broker, so that their next attempt drops them. The events of other brokers go on to the app.
func (b *Block) Drain(context.Context) (found int, err error) {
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
				held.pause.end()
				held.pause = nil
			}
		}
	}
	return found, nil
}
