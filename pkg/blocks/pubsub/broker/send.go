package broker

import (
	"context"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"go.opentelemetry.io/otel/attribute"

	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// Send publishes a message under the component's resiliency policies. req.Topic is the name that the app uses, and Send
// changes it to the name at the broker by adding Prefix, such as the namespace.
func (br *Broker) Send(ctx context.Context, req *contrib.PublishRequest) error {
	p := br.newPublication(req.Topic)
	return p.send(ctx, req)
}

// SendOnce publishes like Send, but ignores the retries of the user's resiliency policy.
func (br *Broker) SendOnce(ctx context.Context, req *contrib.PublishRequest) error {
	p := br.newPublication(req.Topic)
	p.target = withoutRetries(*p.target)
	return p.send(ctx, req)
}

// withoutRetries returns a copy of the target whose resiliency policy keeps the timeout and the circuit breaker, but
// has no retries. Delayed events are published this way, because the user's retries can be endless. An event stuck in
// them would hold up other events, miss its cancellation, and keep the sidecar from stopping.
func withoutRetries(t outbound.Target) *outbound.Target {
	if declared := t.Declared(); declared != nil {
		once := *declared
		once.Retry, once.Recovery = nil, nil
		t.Declared = func() *resiliency.Policies { return &once }
	}
	return &t
}

// deadLetterPublisher is implemented by drivers that can tell whether the broker will ever accept a message.
type deadLetterPublisher interface {
	// PublishDeadLetter is called in place of Publish for a dead letter. If the broker refuses the message for its size
	// or content, the error has the reason events.DeadLetterRefused, and the sidecar drops the event. The sidecar
	// retries after any other error, such as a missing topic or permission, which an operator can repair.
	PublishDeadLetter(ctx context.Context, req *contrib.PublishRequest) error
}

// IsRefusedDeadLetter reports whether an error of SendDeadLetter means that the broker will never accept the message.
func IsRefusedDeadLetter(err error) bool {
	return events.DropReasonOf(err) == events.DeadLetterRefused
}

// SendDeadLetter publishes a failed event to a dead-letter topic, under the component's resiliency policies. It does
// not retry if the broker will never accept the message, such as one that is too large.
func (br *Broker) SendDeadLetter(ctx context.Context, req *contrib.PublishRequest) error {
	p := br.newPublication(req.Topic)
	target := *p.target
	target.Final = IsRefusedDeadLetter
	p.target = &target
	p.address(req)
	publish := br.Publish
	if d, ok := br.PubSub.(deadLetterPublisher); ok {
		publish = d.PublishDeadLetter
	}
	err := p.call(ctx, len(req.Data), func(ctx context.Context) error { return publish(ctx, req) })
	p.report(req, err)
	return err
}

// publication is one call of a driver that publishes one or more messages, with its retries.
type publication struct {
	broker *Broker
	target *outbound.Target
	topic  string // the topic as the app names it, without Broker.Prefix
	start  time.Time
	// testStart is when the publish began, on the virtual clock of "dapr test". The test records the event with this
	// time, so that causes come before effects: a subscriber can get the event and publish further events before the
	// first publish returns.
	testStart time.Time
}

func (br *Broker) newPublication(topic string) publication {
	p := publication{broker: br, target: br.PublishTarget, topic: topic, start: time.Now()}
	if br.Hooks != nil {
		p.testStart = br.Hooks.Now()
	}
	return p
}

// send publishes one message.
func (p *publication) send(ctx context.Context, req *contrib.PublishRequest) error {
	br := p.broker
	p.address(req)
	err := p.call(ctx, len(req.Data), func(ctx context.Context) error { return br.PubSub.Publish(ctx, req) })
	p.report(req, err)
	return err
}

// address sets the request's component name, and its topic with the prefix that the topic has at the broker.
func (p *publication) address(req *contrib.PublishRequest) {
	req.PubsubName = p.broker.Name
	req.Topic = p.broker.Prefix + p.topic
}

// call applies the timeout and the policies of the component to send, which passes size bytes to the driver.
func (p *publication) call(ctx context.Context, size int, send func(context.Context) error) error {
	attempt := send
	if room := p.broker.room; room != nil {
		attempt = func(ctx context.Context) error { return room.publish(ctx, p.broker.Prefix+p.topic, size, send) }
	}
	tracing.Describe(ctx, "", attribute.String("messaging.destination.name", p.topic))
	if p.broker.Hooks != nil {
		return p.callUnderTest(ctx, attempt)
	}
	return outbound.Do(ctx, p.target, 0, attempt)
}

// report passes the result of a message to the broker's observer, and records a published message under "dapr test".
func (p *publication) report(req *contrib.PublishRequest, err error) {
	br := p.broker
	if err == nil && br.Hooks != nil {
		p.recordUnderTest(req)
	}
	if br.observe != nil {
		br.observe(TopicName{br.Name, p.topic}, req, p.start, err)
	}
}

type eraKey struct{}

// Era returns the text that a deduplicating driver (Behaviour.IgnoresKnownIDs) adds to an event's deduplication key, so
// that an ID can be reused on purpose. For a delayed event, the text has the due time, so an app can publish the same
// event again with a delay. Under "dapr test", the text changes with each reset, so tests can use the same IDs.
// Otherwise the text is empty. ctx is the context that the driver's Publish has received.
func Era(ctx context.Context) string {
	era, _ := ctx.Value(eraKey{}).(string)
	return era
}

// InEra returns a context for a publish that appends the text era to the event's deduplication key. A broker does not
// treat two events with the same ID as duplicates if their eras differ.
func InEra(ctx context.Context, era string) context.Context {
	return context.WithValue(ctx, eraKey{}, Era(ctx)+era)
}
