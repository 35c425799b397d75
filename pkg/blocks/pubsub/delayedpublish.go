package pubsub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
	"unicode/utf8"

	"github.com/google/uuid"
	"go.opentelemetry.io/otel/attribute"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/delayed"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// prepare returns either the message for the broker, or a request for the scheduler if the metadata delays or cancels
// the event. Options such as deliverAfter are removed from the event's metadata, unless the broker delays the event
// itself.
func (b *Block) prepare(br *broker.Broker, topic string, e *envelope.Event) (message []byte, l *delayed.Request, err error) {
	b.publishSpelling.Check(e.Metadata)
	var r delayedevent.Request
	if delayedevent.Named(e.Metadata) != "" && !delaysItself(br, e.Metadata) {
		if r, err = delayedevent.Parse(e.Metadata, testhooks.Now(br.Hooks)); err != nil {
			return nil, nil, errDelayMetadata(br.Name, err)
		}
		e.Metadata = delayedevent.Without(e.Metadata)
	}
	if !r.Cancel {
		if err := b.checkMetadata(br, topic, e); err != nil {
			return nil, nil, err
		}
		message, err = b.encode(br, topic, e, r.Due)
	}
	if err != nil || r == (delayedevent.Request{}) {
		return message, nil, err
	}
	for name, value := range e.Metadata {
		if !utf8.ValidString(name) || !utf8.ValidString(value) {
			return nil, nil, errDelayMetadata(br.Name, fmt.Errorf("%.50q is not UTF-8 text, which the metadata of a delayed event must be", name))
		}
	}
	return nil, &delayed.Request{Cancel: r.Cancel, Event: delayedevent.Event{
		PubSub: br.Name, Topic: topic, Key: cmp.Or(r.Key, uuid.NewString()), Due: r.Due, ContentType: e.ContentType, Metadata: e.Metadata, Data: message,
	}}, nil
}

// delaysItself reports whether the broker, in place of the scheduler, delays an event with this metadata. Under "dapr
// test" no broker does, because brokers do not follow the virtual clock.
func delaysItself(br *broker.Broker, metadata map[string]string) bool {
	return br.Delays != nil && br.Hooks == nil && br.Delays(metadata)
}

func (b *Block) publishLater(ctx context.Context, br *broker.Broker, l *delayed.Request) error {
	tracing.Describe(ctx, "", attribute.String("messaging.destination.name", l.Topic))
	if err := b.delayed.Store(ctx, br, l); err != nil {
		return errDelay(l, err)
	}
	return nil
}

// PublishEventually stores a CloudEvent as a delayed event that is due at once, and replaces any event with the same
// key. Unlike Publish, the call succeeds while the component is missing or forbids the topic: the event then waits in
// the scheduler. The call fails once half of the namespace's quota is used, so that the events for a dead broker leave
// room for other work.
func (b *Block) PublishEventually(ctx context.Context, pubsub, topic, key string, e envelope.Event) error {
	unopened := &broker.Broker{Name: pubsub, Hooks: b.o.Hooks}
	message, err := b.encode(unopened, topic, &e, time.Time{})
	if err != nil {
		return err
	}
	return b.publishLater(ctx, unopened, &delayed.Request{Optional: true, Event: delayedevent.Event{
		PubSub: pubsub, Topic: topic, Key: key, Due: testhooks.Now(b.o.Hooks).Truncate(time.Microsecond),
		ContentType: e.ContentType, Metadata: e.Metadata, Data: message, Unchecked: true,
	}})
}

var errSameKey = errors.New("two entries have the same " + delayedevent.Key + ": give each entry its own, and none to the request")

var _ block.Worker = (*Block)(nil)

// Work implements block.Worker. It publishes the delayed events that are due.
func (b *Block) Work(ctx context.Context) {
	if b.o.Scheduler != nil && b.o.Kept == nil {
		b.delayed.Run(ctx)
	}
}

// openForDueEvent returns the broker of a delayed event. The topic's name and scopes are checked only for an event of
// PublishEventually, because Publish has checked all others.
func (b *Block) openForDueEvent(e *delayedevent.Event) (*component.Instance[*broker.Broker], error) {
	if e.Unchecked {
		return b.openTopic(e.PubSub, e.Topic)
	}
	return b.open(e.PubSub)
}
