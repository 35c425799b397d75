package broker

import (
	"context"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"go.opentelemetry.io/otel/attribute"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/eventdrop"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// Send publishes a message with the component's policies. The request names the topic as apps do, and Send adds the
// Prefix.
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

// withoutRetries returns the target with only the declared timeout and circuit breaker. Declared retries can be endless,
// and a delayed event would meanwhile hold up other events, miss its cancellation, and keep the sidecar from stopping.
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
	// PublishDeadLetter replaces Publish for a dead letter. If the broker refuses the message for its size or content,
	// the error has the reason eventdrop.DeadLetterRefused, and the block drops the event. The block retries after any
	// other error, such as that of a missing topic or permission, which an operator can repair.
	PublishDeadLetter(ctx context.Context, req *contrib.PublishRequest) error
}

// IsRefusedDeadLetter reports whether an error of SendDeadLetter means that the broker will never accept the message.
func IsRefusedDeadLetter(err error) bool {
	return eventdrop.ReasonOf(err) == eventdrop.DeadLetterRefused
}

// SendDeadLetter is Send for a dead letter. If the broker will never accept the dead letter, the declared retries are
// skipped.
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
	err := p.call(ctx, func(ctx context.Context) error { return publish(ctx, req) })
	p.report(req, err)
	return err
}

// publication is one call of a driver that publishes one or more messages, with its retries.
type publication struct {
	broker *Broker
	target *outbound.Target
	topic  string // the name that apps use
	start  time.Time
	// testStart is the start by the clock of "dapr test". An event is recorded with the start of its publish, because a
	// subscriber can publish further events before that publish returns.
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
	err := p.call(ctx, func(ctx context.Context) error { return br.PubSub.Publish(ctx, req) })
	p.report(req, err)
	return err
}

// address sets the request's component name, and its topic with the prefix that the topic has at the broker.
func (p *publication) address(req *contrib.PublishRequest) {
	req.PubsubName = p.broker.Name
	req.Topic = p.broker.Prefix + p.topic
}

// call applies the timeout and the policies of the component to attempt, which calls the driver.
func (p *publication) call(ctx context.Context, attempt func(context.Context) error) error {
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

// Era returns a text that a driver with Behaviour.IgnoresKnownIDs adds to the ID of an event. So an app can publish an
// event again with a delay, and a test can use the IDs of an earlier one after a reset. ctx is that of Publish. The
// text is empty for an event without a delay outside "dapr test".
func Era(ctx context.Context) string {
	era, _ := ctx.Value(eraKey{}).(string)
	return era
}

// InEra returns a context that adds era to the ID by which a broker detects duplicate events. An event that is published
// again with another era is then no duplicate.
func InEra(ctx context.Context, era string) context.Context {
	return context.WithValue(ctx, eraKey{}, Era(ctx)+era)
}
