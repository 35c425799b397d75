package broker

import (
	"context"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// chooseClock decides whether retries under "dapr test" wait in virtual or in real time. The test's own broker uses
// virtual time. The user's broker, kept with --real, retries in real time, because its real behaviour is what the user
// wants to test. The caller must set br.Behaviour first, because chooseClock can override Redelivery.
func (br *Broker) chooseClock() {
	br.VirtualTime = br.Hooks.OwnsBroker(br.NATSURL)
	if br.VirtualTime {
		// The sidecar retries failed events itself, because the broker's redelivery would not follow the virtual clock.
		br.Redelivery = Never
		return
	}
	for _, target := range []*outbound.Target{br.PublishTarget, br.AppTarget} {
		shortened := target.Declared
		target.Declared = func() *resiliency.Policies { return shortened().InRealTime() }
	}
}

// callUnderTest runs a publish under "dapr test". It applies the component's resiliency policies, injects the faults
// that the test has set for the topic, and keeps the broker from deduplicating against events from before a reset.
func (p *publication) callUnderTest(ctx context.Context, attempt func(context.Context) error) error {
	br := p.broker
	target := *p.target
	target.Fault = outbound.Inject(br.Hooks, testapi.Site{Component: br.Name, Name: p.topic})
	return outbound.Do(InEra(ctx, br.Hooks.Era()), &target, 0, attempt)
}

// recordUnderTest adds a published event to the records of "dapr test".
func (p *publication) recordUnderTest(req *contrib.PublishRequest) {
	br := p.broker
	if br.IsInternal(p.topic) {
		return
	}
	published := testapi.Event{Time: p.testStart, Pubsub: br.Name, Topic: p.topic}
	if e, err := envelope.ParsePublished(req, br.Name, p.topic); err == nil {
		published.Data = e.At(contrib.DataField)
		published.CloudEvent = e.Body
	}
	br.Hooks.RecordEvent(published)
}
