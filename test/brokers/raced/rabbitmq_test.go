package raced

import (
	"context"
	"maps"
	"testing"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	library "github.com/dapr/components-contrib/pubsub/rabbitmq"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/pubsub"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/rabbitmq"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// existingQueues checks that queues which the library's driver has declared open with their events. Dapr and our
// first release use that driver.
func existingQueues(t *testing.T, address string) {
	t.Helper()
	for topic, tt := range map[string]struct{ component, subscription map[string]string }{
		"plain":    {},
		"limited":  {component: map[string]string{"enableDeadLetter": "true", "maxLen": "100", "maxLenBytes": "100000"}},
		"quorum":   {subscription: map[string]string{"queueType": "quorum", "singleActiveConsumer": "true", "queueName": "mine"}},
		"priority": {component: map[string]string{"exchangeKind": "topic"}, subscription: map[string]string{"maxPriority": "300", "routingKey": "a,key"}},
	} {
		open := func(d contrib.PubSub) contrib.PubSub {
			settings := map[string]string{
				"connectionString": "amqp://guest:guest@" + address, "consumerID": "old", "deletedWhenUnused": "false", "publishMessagePropertiesToMetadata": "true",
			}
			maps.Copy(settings, tt.component)
			require.NoError(t, d.Init(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: settings}}))
			return d
		}
		log, req := telemetry.ForDriver(telemetry.Discard()), contrib.SubscribeRequest{Topic: topic, Metadata: tt.subscription}
		old := open(library.NewRabbitMQ(log))
		require.NoError(t, old.Subscribe(t.Context(), req, func(context.Context, *contrib.NewMessage) error { return nil }), topic)
		require.NoError(t, old.Close())

		d := open(rabbitmq.New(log))
		require.NoError(t, d.Publish(t.Context(), &contrib.PublishRequest{Topic: topic, Data: []byte("x"), Metadata: map[string]string{"routingKey": "key", "messageID": "1"}}))
		for failures := range 3 { // each time with a new connection
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			events, end, err := d.(pubsub.Receiver).Receive(ctx, req, false)
			require.NoError(t, err, topic)
			var event *pubsub.Delivery
			for event, err = range events {
				break
			}
			require.NoError(t, err, topic)
			require.NotNil(t, event, topic)
			require.Equal(t, failures, event.Failures, topic)
			require.Equal(t, "1", event.Metadata["metadata.messageid"], topic)
			require.NoError(t, event.Postpone(0), topic)
			cancel()
			end()
		}
		require.NoError(t, d.Close())
	}
}
