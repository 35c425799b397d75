package broker

import (
	"context"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/daprtest/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/internal/envelope"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// chooseClock puts the broker of a test run on virtual time. A broker that --real keeps has its normal retries,
// because that is what the user wants to test. The caller has set the broker's Behaviour.
func (br *Broker) chooseClock() {
	br.VirtualTime = br.Hooks.OwnsBroker(br.NATSURL)
	if br.VirtualTime {
		// The sidecar keeps failed events, because the broker's redelivery would not follow the virtual clock.
		br.Redelivery = Never
		return
	}
	for _, target := range []*outbound.Target{br.PublishTarget, br.AppTarget} {
		shortened := target.Declared
		target.Declared = func() *resiliency.Policies { return shortened().InRealTime() }
	}
}

// callUnderTest replaces publication.call under "dapr test". It also injects faults.
func (p *publication) callUnderTest(ctx context.Context, attempt func(context.Context) error) error {
	br := p.broker
	target := *p.target
	target.Fault = outbound.Inject(br.Hooks, testhooks.Site{Component: br.Name, Name: p.topic})
	return outbound.Do(InEra(ctx, br.Hooks.Era()), &target, 0, attempt)
}

// recordUnderTest adds a published event to the records of "dapr test".
func (p *publication) recordUnderTest(req *contrib.PublishRequest) {
	br := p.broker
	if br.IsInternal(p.topic) {
		return
	}
	published := testhooks.Event{Time: p.testStart, Pubsub: br.Name, Topic: p.topic}
	if e, err := envelope.ParsePublished(req, br.Name, p.topic); err == nil {
		published.Data = e.At(contrib.DataField)
		published.CloudEvent = e.Body
	}
	br.Hooks.RecordEvent(published)
}
