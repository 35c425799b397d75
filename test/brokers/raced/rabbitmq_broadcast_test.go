package raced

import (
	"bytes"
	"context"
	"log/slog"
	"strconv"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/rabbitmq"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// broadcastQueue tests that the queue ends with its subscription, and with its connection.
func (r *rabbit) broadcastQueue(t *testing.T) {
	const topic = "broadcast-queue"
	cable := servers.NewCable(t, r.address)
	behindCable := &rabbit{cable.Address, r.admin}
	tail := behindCable.open(t, nil).Behaviour().Broadcast(contrib.SubscribeRequest{Topic: topic})
	deleteIfUnused := func() error { return r.channel(t).ExchangeDelete(topic, true, false) }

	_, end, err := tail.Receive(t.Context())
	require.NoError(t, err)
	require.ErrorContains(t, deleteIfUnused(), "in use")
	end()
	eventually.NoError(t, eventually.Limit, deleteIfUnused)

	_, end, err = tail.Receive(t.Context())
	require.NoError(t, err)
	defer end()
	require.ErrorContains(t, deleteIfUnused(), "in use")
	cable.Pull()
	eventually.NoError(t, eventually.Limit, deleteIfUnused)
}

func TestABroadcastOutlivesRabbitMQsConsumerTimeout(t *testing.T) {
	t.Parallel()
	const topic, count = "prices", 20
	r := &rabbit{address: servers.RabbitMQ(t, "consumer_timeout 3000", "channel_tick_interval 500")}
	var err error
	r.admin, err = amqp.Dial("amqp://guest:guest@" + r.address)
	require.NoError(t, err)
	defer r.admin.Close()
	var log bytes.Buffer
	driverLog := telemetry.ForDriver(slog.New(slog.NewTextHandler(&log, nil)))
	d := openDriver(t, rabbitmq.New(driverLog), r.settings(properties{"prefetchCount": "5"}))
	tail := d.Behaviour().Broadcast(contrib.SubscribeRequest{Topic: topic})
	ctx, cancel := context.WithTimeout(t.Context(), eventually.Limit)
	defer cancel()

	events, end, err := tail.Receive(ctx)
	require.NoError(t, err)
	require.Empty(t, publishBulk(t, d, topic, numberedEntries(count)))
	got := make(map[string]bool) // an event whose acknowledgment meets the timeout comes twice
	for event, err := range events {
		if err != nil {
			require.ErrorContains(t, err, "PRECONDITION_FAILED")
			break
		}
		got[string(event.Data)] = true
		if len(got) == 1 {
			time.Sleep(6 * time.Second) // the app is stuck
		}
	}
	end()
	require.Less(t, len(got), count, "the server closes the channel")
	publish(t, d, topic, strconv.Itoa(count), nil)

	events, end, err = tail.Receive(ctx)
	require.NoError(t, err)
	for event, err := range events {
		require.NoError(t, err)
		got[string(event.Data)] = true
		if len(got) > count {
			break
		}
	}
	end()
	require.Len(t, got, count+1)
	require.NotContains(t, log.String(), "may have missed")
	require.NoError(t, r.channel(t).ExchangeDelete(topic, true, false), "the queue ends with the subscription")
}
