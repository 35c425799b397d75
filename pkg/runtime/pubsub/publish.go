package pubsub

import (
	"cmp"
	"context"
	"maps"
	"time"

	contribmetadata "github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	"go.opentelemetry.io/otel/attribute"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/actor/turntrace"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// Event is what an app publishes.
type Event struct {
	Data []byte
	// ContentType is the media type of Data. A CloudEvent has its own type. Empty means text.
	ContentType string
	// Metadata has options, such as rawPayload and ttlInSeconds. It is also passed to the
	// driver.
	Metadata map[string]string
	// Trace is the trace context of the publisher.
	Trace Trace
	// Baggage is the publisher's W3C baggage, or empty.
	Baggage string

	// due is zero unless the event is delayed. Its time to live counts from then.
	due time.Time
}

// Publish sends an event to a topic. It returns when the broker has the event, or the scheduler if the metadata delays it.
func (b *Block) Publish(ctx context.Context, pubsub, topic string, e Event) error {
	open, err := b.openTopic(pubsub, topic)
	if err != nil {
		return err
	}
	defer open.Release()
	br := open.Component
	data, l, err := b.prepare(br, topic, &e)
	if err != nil {
		return err
	}
	if l != nil {
		return b.publishLater(ctx, br, l)
	}
	if err := b.send(ctx, br, &contrib.PublishRequest{Data: data, Topic: topic, Metadata: e.Metadata, ContentType: &e.ContentType}); err != nil {
		return errPublish(pubsub, topic, err)
	}
	return nil
}

// openTopic returns the broker if the app may publish to the topic. The caller must
// release it.
func (b *Block) openTopic(pubsub, topic string) (*component.Instance[*broker], error) {
	open, err := b.open(pubsub)
	if err != nil {
		return nil, err
	}
	invalid := open.Component.checkTopic(topic, false)
	switch {
	case topic == "":
		err = errNoTopic(pubsub)
	case invalid != nil:
		err = errTopic(pubsub, topic, invalid)
	case !open.Component.scopes.mayPublish(topic):
		err = errForbidden(pubsub, topic, b.o.AppID)
	default:
		return open, nil
	}
	open.Release()
	return nil, err
}

// checkMetadata refuses metadata that the broker cannot carry. It removes an origin, with which an event could pass for
// the dead letter of another app.
func (b *Block) checkMetadata(br *broker, topic string, e *Event) error {
	_, keepsOrigins := br.PubSub.(Inspector)
	if _, set := e.Metadata[OriginKey]; set && keepsOrigins {
		e.Metadata = maps.Clone(e.Metadata)
		delete(e.Metadata, OriginKey)
		b.originLog.Do(func() {
			b.log.Warn("the metadata "+OriginKey+" of a publish is ignored, because only the sidecar sets it: choose another name", "component", br.name, "topic", topic)
		})
	}
	if br.CheckMetadata == nil {
		return nil
	}
	if err := br.CheckMetadata(e.Metadata); err != nil {
		return errMetadataLimit(br.name, err)
	}
	return nil
}

// encode returns what the broker stores: a CloudEvent, or only the data if the metadata
// says rawPayload.
func (b *Block) encode(br *broker, topic string, e *Event) ([]byte, error) {
	raw, err := contribmetadata.IsRawPayload(e.Metadata)
	if err != nil {
		return nil, errMetadata(br.name, e.Metadata[contribmetadata.RawPayloadKey], err)
	}
	e.Trace.State = turntrace.Without(e.Trace.State)
	if raw {
		e.Metadata = e.withContext()
		return e.Data, nil
	}
	if e.tooDeep() {
		return nil, errTooDeep(br.name)
	}
	data, err := newEnvelope(b.o.AppID, br, topic, e)
	if err != nil {
		return nil, errCloudEvent(br.name, b.o.AppID, err)
	}
	return data, nil
}

// send publishes a message. The topic in the request is the one that apps use.
func (b *Block) send(ctx context.Context, br *broker, req *contrib.PublishRequest) error {
	p := b.newPublication(br, req.Topic)
	return p.send(ctx, req)
}

// publication is one call of a driver that publishes one or more messages, with its retries.
type publication struct {
	block  *Block
	broker *broker
	target *outbound.Target
	topic  string // the name that apps use
	start  time.Time
	// testStart is by the clock of "dapr test". The record of an event must be older than those of the events that it causes.
	testStart time.Time
}

func (b *Block) newPublication(br *broker, topic string) publication {
	p := publication{block: b, broker: br, target: br.publishTarget, topic: topic, start: time.Now()}
	if br.hooks != nil {
		p.testStart = br.hooks.Now()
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

// address gives the request the names that the driver gets.
func (p *publication) address(req *contrib.PublishRequest) {
	req.PubsubName = p.broker.name
	req.Topic = p.broker.prefix + p.topic
}

// call applies the timeout and the policies of the component to attempt, which calls the driver.
func (p *publication) call(ctx context.Context, attempt func(context.Context) error) error {
	tracing.Describe(ctx, "", attribute.String("messaging.destination.name", p.topic))
	if p.broker.hooks != nil {
		return p.callUnderTest(ctx, attempt)
	}
	return outbound.Do(ctx, p.target, 0, attempt)
}

// report counts the result of a message, and shows a published one to those who watch its topic.
func (p *publication) report(req *contrib.PublishRequest, err error) {
	p.block.metrics.publish(p.broker.name, p.topic, p.start, err)
	if err != nil {
		return
	}
	if p.broker.hooks != nil {
		p.recordUnderTest(req)
	}
	p.block.watchers.published(topicName{p.broker.name, p.topic}, req)
}

// publishedEvent returns a published message as a subscriber gets it. topic is the name that apps use.
func publishedEvent(req *contrib.PublishRequest, pubsub, topic string) (*cloudEvent, error) {
	raw, _ := contribmetadata.IsRawPayload(req.Metadata) // encode has checked it
	return toCloudEvent(&Delivery{NewMessage: &contrib.NewMessage{Data: req.Data}}, pubsub, topic, raw)
}

// Trace is a W3C trace context.
type Trace struct{ Parent, State string }

// The names of the trace context in headers, metadata and events.
const (
	traceParent = "traceparent"
	traceState  = "tracestate"
	baggage     = "baggage"
)

// ContextHeaders are the metadata of a raw payload that continue the publisher's trace. Drivers whose
// broker has headers carry at least these.
var ContextHeaders = []string{traceParent, traceState, baggage}

// noTrace is what Dapr writes if the publisher has no trace.
const noTrace = "00-00000000000000000000000000000000-0000000000000000-00"

// withContext returns the metadata with the trace context and the baggage, so that the subscriber of a raw
// payload can read them. The metadata takes precedence, except over the mark of a session.
func (e *Event) withContext() map[string]string {
	metadata := make(map[string]string, len(e.Metadata))
	maps.Copy(metadata, e.Metadata)
	if e.Trace.Parent != "" && metadata[traceParent] == "" {
		metadata[traceParent] = e.Trace.Parent
		if e.Trace.State != "" {
			metadata[traceState] = e.Trace.State
		}
	}
	if e.Baggage != "" {
		metadata[baggage] = joinapi.Carry(e.Baggage, cmp.Or(metadata[baggage], e.Baggage))
	}
	return metadata
}

type eraKey struct{}

// Era returns a text that a driver with Behaviour.IgnoresKnownIDs adds to the ID of an event. So an app can publish an
// event again with a delay, and a test can use the IDs of an earlier one after a reset. ctx is that of Publish. The
// text is empty for an event without a delay outside "dapr test".
func Era(ctx context.Context) string {
	era, _ := ctx.Value(eraKey{}).(string)
	return era
}

// inEra extends the result of Era.
func inEra(ctx context.Context, era string) context.Context {
	return context.WithValue(ctx, eraKey{}, Era(ctx)+era)
}
