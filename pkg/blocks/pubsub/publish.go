package pubsub

import (
	"context"
	"maps"
	"time"

	contribmetadata "github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/resource/nearmiss"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// publishMetadata has the names that the sidecar reads in the metadata of a publish. A similar name causes a warning.
var publishMetadata = nearmiss.Names{
	Of:    "the metadata of a publish",
	Exact: []string{contribmetadata.RawPayloadKey},
	AnyCase: []string{
		delayedevent.After, delayedevent.At, delayedevent.Key, delayedevent.Cancel, contribmetadata.TTLInSecondsMetadataKey, "partitionKey",
		"cloudevent.id", "cloudevent.source", "cloudevent.subject", "cloudevent.type", "cloudevent.traceparent", "cloudevent.tracestate", "cloudevent.baggage",
	},
}

// Publish sends an event to a topic, and returns when the broker has the event. For a delayed event, Publish returns
// when the scheduler has the event.
func (b *Block) Publish(ctx context.Context, pubsub, topic string, e envelope.Event) error {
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
	if err := br.Send(ctx, &contrib.PublishRequest{Data: data, Topic: topic, Metadata: e.Metadata, ContentType: &e.ContentType}); err != nil {
		return errPublish(pubsub, topic, err)
	}
	return nil
}

// openTopic returns the broker if the app may publish to the topic. The caller must
// release it.
func (b *Block) openTopic(pubsub, topic string) (*component.Instance[*broker.Broker], error) {
	open, err := b.open(pubsub)
	if err != nil {
		return nil, err
	}
	invalid := open.Component.ValidateTopic(topic, false)
	switch {
	case topic == "":
		err = errNoTopic(pubsub)
	case invalid != nil:
		err = errTopic(pubsub, topic, invalid)
	case !open.Component.Scopes.MayPublish(topic):
		err = open.Component.Forbidden(topic)
	default:
		return open, nil
	}
	open.Release()
	return nil, err
}

// checkMetadata refuses metadata that the broker cannot carry. OriginKey is removed, because an event with an origin
// could pass for the dead letter of another app.
func (b *Block) checkMetadata(br *broker.Broker, topic string, e *envelope.Event) error {
	_, keepsOrigins := br.PubSub.(broker.Inspector)
	if _, set := e.Metadata[envelope.OriginKey]; set && keepsOrigins {
		e.Metadata = maps.Clone(e.Metadata)
		delete(e.Metadata, envelope.OriginKey)
		b.originLog.Do(func() {
			b.log.Warn("the metadata "+envelope.OriginKey+" of a publish is ignored, because only the sidecar sets it: choose another name", "component", br.Name, "topic", topic)
		})
	}
	if br.CheckMetadata == nil {
		return nil
	}
	if err := br.CheckMetadata(e.Metadata); err != nil {
		return errMetadataLimit(br.Name, err)
	}
	return nil
}

// encode returns what the broker stores: a CloudEvent, or only the data if the metadata
// says rawPayload.
func (b *Block) encode(br *broker.Broker, topic string, e *envelope.Event, due time.Time) ([]byte, error) {
	raw, err := contribmetadata.IsRawPayload(e.Metadata)
	if err != nil {
		return nil, errMetadata(br.Name, e.Metadata[contribmetadata.RawPayloadKey], err)
	}
	e.Trace.State = tracing.WithoutTurn(e.Trace.State)
	if raw {
		e.Metadata = envelope.RawMetadata(e)
		return e.Data, nil
	}
	if envelope.TooDeep(e) {
		return nil, errTooDeep(br.Name)
	}
	data, err := envelope.New(e, envelope.Options{
		AppID: b.o.AppID, PubSub: br.Name, Topic: topic, Now: testhooks.Now(br.Hooks), Due: due, BrokerExpires: br.Has(contrib.FeatureMessageTTL),
	})
	if err != nil {
		return nil, errCloudEvent(br.Name, b.o.AppID, err)
	}
	return data, nil
}

// observePublish counts the result of a message, and shows a published message to the watchers of its topic.
func (b *Block) observePublish(name broker.TopicName, req *contrib.PublishRequest, start time.Time, err error) {
	b.metrics.Publish(name.PubSub, name.Topic, start, err)
	if err == nil {
		b.watchers.Published(name, req)
		b.o.Symptoms.NotifyOnce(symptom.NoticePublished, name.Topic)
	}
}
