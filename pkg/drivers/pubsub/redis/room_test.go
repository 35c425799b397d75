package redis

import (
	"context"
	"strings"
	"testing"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// photo is an event of which a topic keeps about 10 as its history.
var photo = []byte(strings.Repeat("x", historyBytes/10))

func publishPhotos(t *testing.T, d *driver, topic string, n int, metadata map[string]string) {
	t.Helper()
	for range n {
		require.NoError(t, d.Publish(t.Context(), &contrib.PublishRequest{Topic: topic, Data: photo, Metadata: metadata}))
	}
}

func TestHandledEventsAreRemovedAroundOneThatWaits(t *testing.T) {
	t.Parallel()
	d := openWith(t, servers.Redis(t), nil)
	publishPhotos(t, d, "t", 50, nil)
	ctx, cancel := context.WithCancel(t.Context())
	events, end, err := d.Receive(ctx, contrib.SubscribeRequest{Topic: "t"}, false)
	require.NoError(t, err)
	defer end()
	defer cancel()
	var ids []string
	for event, err := range events {
		require.NoError(t, err)
		if len(ids) > 0 {
			require.NoError(t, event.Acknowledge())
		}
		if ids = append(ids, event.ID); len(ids) == 50 {
			break
		}
	}
	eventually.True(t, func() bool { return d.client.XLen(ctx, "t").Val() <= 20 }, "handled events are removed")
	require.GreaterOrEqual(t, d.client.XLen(ctx, "t").Val(), int64(10), "the history stays")
	require.Len(t, d.client.XRange(ctx, "t", ids[0], ids[0]).Val(), 1, "the event that waits stays")
}

func TestDeadLettersStayUntilTheyAreReleased(t *testing.T) {
	t.Parallel()
	d, ctx := openWith(t, servers.Redis(t), nil), t.Context()
	publishPhotos(t, d, "dead", 2, map[string]string{envelope.OriginKey: "{}"})
	publishPhotos(t, d, "dead", 3, nil)
	_, err := d.trim(ctx, "dead", 0, true)
	require.NoError(t, err)
	letters := d.client.XRange(ctx, "dead", "-", "+").Val()
	require.Len(t, letters, 2)
	require.NoError(t, d.Release(ctx, "dead", position(letters[0].ID)))
	require.NoError(t, d.client.XGroupCreate(ctx, "dead", "audit", "0").Err())
	require.NoError(t, d.Release(ctx, "dead", position(letters[1].ID)))
	require.EqualValues(t, 1, d.client.XLen(ctx, "dead").Val(), "a subscriber waits for the second")
}

func TestReadersThatEndWithTheirProcessHoldEventsWhileTheyLive(t *testing.T) {
	t.Parallel()
	d, ctx := openWith(t, servers.Redis(t), nil), t.Context()
	leaves := func(want int64) {
		t.Helper()
		_, err := d.trim(ctx, "t", 0, false)
		require.NoError(t, err)
		require.Equal(t, want, d.client.XLen(ctx, "t").Val())
	}
	publishPhotos(t, d, "t", 3, nil)
	require.NoError(t, d.client.XGroupCreate(ctx, "t", "app", "$").Err())
	require.NoError(t, d.client.XGroupCreate(ctx, "t", "temporary", "0").Err())
	require.NoError(t, d.client.ConfigSet(ctx, "maxmemory", "1").Err())
	d.renewHold(ctx, "t", "temporary", "")
	d.renewHold(ctx, "t", "broadcast", d.client.XRangeN(ctx, "t", "-", "+", 1).Val()[0].ID)
	require.NoError(t, d.client.ConfigSet(ctx, "maxmemory", "0").Err())
	leaves(3)
	const expired = `{"until":"2020-01-01T00:00:00Z"}`
	require.NoError(t, d.client.HSet(ctx, holdsKey("t"), "temporary", expired).Err())
	leaves(2)
	require.NoError(t, d.client.HSet(ctx, holdsKey("t"), "broadcast", expired).Err())
	leaves(0)
}

func TestAFullServerRefusesOnlyTheTopicThatFillsIt(t *testing.T) {
	t.Parallel()
	server, ctx := servers.Redis(t), t.Context()
	client := connect(t, server)
	require.NoError(t, client.ConfigSet(ctx, "maxmemory", "40mb").Err())
	b := pubsub.New(pubsub.Options{AppID: "app", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	require.NoError(t, b.Components().Open(ctx, component.Spec{Name: "p", Type: "pubsub.trimmed", Version: "v1", Metadata: map[string]string{"redisHost": server}}))
	t.Cleanup(func() { require.NoError(t, b.Components().Close(context.WithoutCancel(ctx), "p")) })
	publish := func(topic string) error {
		return b.Publish(ctx, "p", topic, envelope.Event{Data: photo, Metadata: map[string]string{"rawPayload": "true"}})
	}
	const plenty = 500

	require.NoError(t, client.XGroupCreateMkStream(ctx, "orders", "billing", "0").Err())
	accepted := 0
	var refusal error
	for ; accepted < plenty; accepted++ {
		if refusal = publish("orders"); refusal != nil {
			break
		}
	}
	require.ErrorContains(t, refusal, broker.ErrFull.Error())
	require.ErrorContains(t, refusal, "dapr topics purge orders --app-id billing")
	require.ErrorContains(t, refusal, "dapr topics unsubscribe orders --app-id billing")
	require.EqualValues(t, accepted, client.XLen(ctx, "orders").Val())
	require.NoError(t, client.XAdd(ctx, &redis.XAddArgs{Stream: "other", Values: []string{"data", "x"}}).Err(), "other topics have room")

	require.NoError(t, openWith(t, server, nil).Unsubscribe(ctx, broker.Subscriber{Topic: "orders", Consumer: "billing"}))
	require.NoError(t, client.XGroupCreate(ctx, "other", "billing", "0").Err())
	for range plenty {
		require.NoError(t, publish("photos"), "a topic without subscribers loses its oldest events")
	}
	require.EqualValues(t, 1, client.XLen(ctx, "other").Val())
}

func TestAHalfFullServerLeavesEachTopicRoom(t *testing.T) {
	t.Parallel()
	d, ctx := openWith(t, servers.Redis(t), nil), t.Context()
	require.NoError(t, d.client.ConfigSet(ctx, "maxmemory", "80mb").Err())
	publishPhotos(t, d, "idle", 400, nil)

	publishPhotos(t, d, "new", 20, nil)
	require.True(t, d.MakeRoom(ctx, "new"))
	require.EqualValues(t, 20, d.client.XLen(ctx, "new").Val(), "a new topic keeps its events for its first subscriber")

	require.NoError(t, d.client.XGroupCreateMkStream(ctx, "orders", "billing", "0").Err())
	for range 3000 {
		require.NoError(t, d.Publish(ctx, &contrib.PublishRequest{Topic: "orders", Data: []byte("{}")}))
	}
	require.NoError(t, d.Publish(ctx, &contrib.PublishRequest{Topic: "orders", Data: make([]byte, 2*historyBytes)}))
	require.True(t, d.MakeRoom(ctx, "orders"), "one large event does not make a backlog large")
}
