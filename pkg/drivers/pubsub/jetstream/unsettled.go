package jetstream

import (
	"context"
	"errors"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
)

var _ broker.Unsettler = (*driver)(nil)

// consumerRef names the app's consumer of a topic.
type consumerRef struct {
	stream   jetstream.Stream
	consumer string
}

// Unsettled implements broker.Unsettler. It returns 0 for push consumers.
func (d *driver) Unsettled(ctx context.Context, topic string) (int, error) {
	if !d.settings.isForPull() {
		return 0, nil
	}
	if !d.conn.IsConnected() { // requests would wait for their time-out
		return 0, errDisconnected
	}
	ref, err := d.consumerRefOf(ctx, topic)
	if err != nil {
		return 0, err
	}
	last, err := ref.stream.GetLastMsgForSubject(ctx, topic)
	if errors.Is(err, jetstream.ErrMsgNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	consumer, err := ref.stream.Consumer(ctx, ref.consumer)
	if err != nil {
		return 0, err
	}
	info := consumer.CachedInfo()
	pending := int(info.NumPending)
	if last.Sequence > info.Delivered.Stream { // the server counts a new event only after it has responded to the publisher
		pending = max(pending, 1)
	}
	return pending + info.NumAckPending, nil
}

func (d *driver) consumerRefOf(ctx context.Context, topic string) (ref consumerRef, err error) {
	if known, ok := d.consumers.Load(topic); ok {
		return known.(consumerRef), nil
	}
	name, err := d.streamName(ctx, topic)
	if err != nil {
		return ref, err
	}
	ref.stream, err = d.js.Stream(ctx, name)
	if err != nil {
		return ref, err
	}
	ref.consumer, _, err = d.findConsumer(ctx, name, d.app, topic)
	if err == nil {
		d.consumers.Store(topic, ref)
	}
	return ref, err
}
