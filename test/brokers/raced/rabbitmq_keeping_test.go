package raced

import (
	"context"
	"testing"

	contrib "github.com/dapr/components-contrib/pubsub"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/rabbitmq"
)

// openWithDefaults opens a component that has only its address and its consumerID.
func (r *rabbit) openWithDefaults(t *testing.T, consumerID string) driver {
	t.Helper()
	return openDriver(t, rabbitmq.New(quiet()), properties{"connectionString": r.settings(nil)["connectionString"], "consumerID": consumerID})
}

func (r *rabbit) keepingDefaults(t *testing.T) {
	d := r.openWithDefaults(t, "app")
	require.False(t, d.Behaviour().Durable, "an earlier queue needs its consumer while the app is down")
	subscribe(t, d, "kept", nil).end()
	for _, queue := range []string{"app-kept", retryQueue("app-kept")} {
		r.requireQueue(t, queue, true, false, amqp.Table{"x-queue-type": "classic"})
	}
	require.NoError(t, r.channel(t).ExchangeDeclare("kept", "fanout", true, true, false, false, nil), "Dapr can share the topic")

	// The default of earlier releases declared an expiring queue.
	earlier := r.open(t, properties{"deletedWhenUnused": "true"})
	subscribe(t, earlier, "kept-earlier", nil).end()
	publish(t, earlier, "kept-earlier", "waiting", nil)
	subscribe(t, d, "kept-earlier", nil).expect(t, "waiting")

	r.openBinding(t, r.address, properties{"queueName": "kept-binding"})
	r.requireQueue(t, "kept-binding", true, false, nil)
}

func (r *rabbit) unroutedDeadLetters(t *testing.T) {
	d := r.openWithDefaults(t, "app")
	send := func(data string) {
		t.Helper()
		sender := d.(interface {
			PublishDeadLetter(context.Context, *contrib.PublishRequest) error
		})
		require.NoError(t, sender.PublishDeadLetter(t.Context(), &contrib.PublishRequest{Topic: "unrouted", Data: []byte(data)}))
	}
	send("first")
	send("second")

	// The first subscriber gets them, although it belongs to another app.
	audit := subscribe(t, r.openWithDefaults(t, "audit"), "unrouted", nil)
	audit.expect(t, "first")
	audit.expect(t, "second")
	send("third")
	audit.expect(t, "third")
}
