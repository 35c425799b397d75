package pubsub

import (
	"context"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/delivery"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// The methods in this file are for other building blocks.

// MayPublish returns an error if the app cannot publish to the topic.
func (b *Block) MayPublish(pubsub, topic string) error {
	open, err := b.openTopic(pubsub, topic)
	if err != nil {
		return err
	}
	open.Release()
	return nil
}

// PublishCloudEvent publishes a CloudEvent and adds the fields that it lacks.
func (b *Block) PublishCloudEvent(ctx context.Context, pubsub, topic string, event []byte) error {
	return b.Publish(ctx, pubsub, topic, envelope.Event{Data: event, ContentType: envelope.ContentType})
}

// SendInternal sends a JSON object to the sidecars of this app. Scopes do not apply, because no app sees the message.
// The call waits until ReceiveInternal has subscribed to the topic, because many brokers drop messages that come before
// the first subscription.
func (b *Block) SendInternal(ctx context.Context, pubsub, topic string, data []byte) error {
	open, err := b.open(pubsub)
	if err != nil {
		return err
	}
	defer open.Release()
	t := open.Component.InternalTopic(topic)
	if err := t.Wait(ctx); err != nil {
		return errPublish(pubsub, topic, err)
	}
	contentType := "application/json"
	if err := open.Component.Send(ctx, &contrib.PublishRequest{Data: data, Topic: topic, ContentType: &contentType}); err != nil {
		return errPublish(pubsub, topic, err)
	}
	return nil
}

// ReceiveInternal calls handle with the messages that SendInternal sends, until ctx ends. Each message arrives at one
// sidecar of the app. If handle returns an error, the message arrives again, unless the error has an events.DropReason.
func (b *Block) ReceiveInternal(ctx context.Context, pubsub, topic string, handle func(context.Context, []byte) error) {
	s := &subscription.Subscription{SubscriptionSpec: resource.SubscriptionSpec{PubsubName: pubsub, Topic: topic}, RouteTable: []subscription.Route{{Path: "/"}}, Internal: true}
	b.brokers.Follow(ctx, func(receiving context.Context, name string, br *broker.Broker) {
		if name != pubsub {
			return
		}
		send := func(ctx context.Context, _ *subscription.Subscription, _ string, e delivery.Arrival) error {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			stopWatching := context.AfterFunc(receiving, cancel)
			defer stopWatching()
			return handle(ctx, e.Body)
		}
		c := b.delivery.NewConsumer(br, s, send)
		t := br.InternalTopic(topic)
		c.Run(receiving, t.Tried)
	})
}
