package pubsub

import (
	"context"
	"iter"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
)

// A driver implements contrib.PubSub, and any of the optional interfaces here. The aliased declarations describe each
// field and method.
type (
	// Declarer is implemented by drivers that say how they behave. Other drivers have the zero Behaviour.
	Declarer = broker.Declarer
	// Behaviour says how a driver differs from others. The zero value is safe for any driver.
	Behaviour = broker.Behaviour
	// Redelivery says what a driver can do with a failed event.
	Redelivery = broker.Redelivery

	// Receiver is implemented by drivers from which the block pulls events. The block then does not call Subscribe.
	Receiver = broker.Receiver
	// Ordered is implemented by drivers whose Subscribe does not keep the order of events, and that are no Receiver.
	Ordered = broker.Ordered
	// Tail reads a topic for a subscription that reaches every replica.
	Tail = broker.Tail
	// Delivery is an event that the block settles with Acknowledge, Postpone or Reject.
	Delivery = broker.Delivery
	// Unsettler is implemented by drivers that can tell "dapr test" how many events are on their way to the app.
	Unsettler = broker.Unsettler

	// Inspector is implemented by drivers that can show what their broker stores.
	Inspector = broker.Inspector
	// Subscriber is a consumer of a topic, named by its consumerID.
	Subscriber = broker.Subscriber
	// Stored is an event in a broker.
	Stored = broker.Stored
	// Position is the place of an event in its topic.
	Position = broker.Position
)

const (
	// Never means that the driver would lose a failed event, or deliver the event again only after a restart.
	Never = broker.Never
	// Uncounted means that Delivery.Postpone works, but that the broker may choose the delay, and may give up.
	Uncounted = broker.Uncounted
	// Counted means that Delivery.Postpone honours the delay, and that Delivery.Failures is set.
	Counted = broker.Counted
)

// OriginKey is the metadata in which a dead letter says where it comes from, as JSON.
const OriginKey = envelope.OriginKey

// ContextHeaders are the metadata of a raw payload that continue the publisher's trace. Drivers whose broker has
// headers carry at least these names.
var ContextHeaders = []string{envelope.TraceParentKey, envelope.TraceStateKey, envelope.BaggageKey}

// ErrPostponed is what the handler of Pull returns for an event that the driver must deliver again.
var ErrPostponed = broker.ErrPostponed

// Pull implements Receiver.Receive with a function such as contrib.PubSub.Subscribe. Each call of the handler lasts
// until its event is settled.
func Pull(ctx context.Context, subscribe func(context.Context, contrib.Handler) error) (events iter.Seq2[*Delivery, error], end func(), err error) {
	return broker.Pull(ctx, subscribe)
}

// PullBatches is Pull for a function such as contrib.BulkSubscriber.BulkSubscribe.
func PullBatches(ctx context.Context, subscribe func(context.Context, contrib.BulkHandler) error) (events iter.Seq2[*Delivery, error], end func(), err error) {
	return broker.PullBatches(ctx, subscribe)
}

// Channel returns the events of a channel for Receiver.Receive. The events end with ctx, or with the first error from
// failed, which may be nil.
func Channel(ctx context.Context, deliveries <-chan *Delivery, failed <-chan error) iter.Seq2[*Delivery, error] {
	return broker.Channel(ctx, deliveries, failed)
}

// Era returns a text that a driver with Behaviour.IgnoresKnownIDs adds to the ID of an event. Pass the ctx that Publish got.
func Era(ctx context.Context) string { return broker.Era(ctx) }

// FailedBy returns a text that is the same for the dead letters of one subscription, and "" for other events.
func FailedBy(metadata map[string]string) string { return envelope.FailedBy(metadata) }

// Setting returns a setting of a component, or "".
func Setting(settings map[string]string, name string) string { return broker.Setting(settings, name) }

// Replace replaces a setting of a component, whatever the case of the setting's name.
func Replace(settings map[string]string, name, value string) { broker.Replace(settings, name, value) }

// WithDefaults returns a copy of a component's settings that has the defaults for missing and empty settings.
func WithDefaults(settings, defaults map[string]string) map[string]string {
	return broker.WithDefaults(settings, defaults)
}
