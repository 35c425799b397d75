package jetstream_test

import (
	"context"
	"iter"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/nats-io/nats.go"
	natsjetstream "github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/pubsub"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// follow begins a broadcast of the topic a. expect waits for its next event.
func follow(t *testing.T, d contrib.PubSub) (tail pubsub.Tail, expect func(data string)) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	timeout := time.AfterFunc(patience, cancel)
	tail = d.(pubsub.Declarer).Behaviour().Broadcast(contrib.SubscribeRequest{Topic: "a"})
	events, end, err := tail.Receive(ctx)
	require.NoError(t, err)
	pull, stop := iter.Pull2(events)
	t.Cleanup(func() {
		timeout.Stop()
		stop()
		end()
	})
	return tail, func(data string) {
		t.Helper()
		event, err, ok := pull()
		require.True(t, ok, "no event arrives")
		require.NoError(t, err)
		require.Equal(t, data, string(event.Data))
	}
}

func TestABroadcastOutlivesItsConsumerAndItsStream(t *testing.T) {
	t.Parallel()
	settings := map[string]string{}
	d, stream := start(t, settings)
	publish(t, d, "old")
	tail, expect := follow(t, d)
	unsettled := func() int {
		count, err := tail.(pubsub.Unsettler).Unsettled(t.Context(), "a")
		require.NoError(t, err)
		return count
	}
	require.Zero(t, unsettled())
	for _, name := range consumers(t, stream) {
		require.NoError(t, stream.DeleteConsumer(t.Context(), name))
	}
	publish(t, d, "new")
	require.Equal(t, 1, unsettled())
	expect("new")

	conn, err := nats.Connect(settings["natsURL"], nats.Timeout(patience))
	require.NoError(t, err)
	defer conn.Close()
	admin, err := natsjetstream.New(conn)
	require.NoError(t, err)
	require.NoError(t, admin.DeleteStream(t.Context(), "events"))
	_, err = admin.CreateStream(t.Context(), stream.CachedInfo().Config)
	require.NoError(t, err)
	for _, data := range []string{"1", "2", "3"} {
		publish(t, d, data)
	}
	expect("1")
}

func TestABroadcastLeavesNoConsumerAfterACrash(t *testing.T) {
	t.Parallel()
	d, stream := start(t, map[string]string{})
	_, expect := follow(t, d)
	publish(t, d, "x")
	expect("x")
	require.Len(t, consumers(t, stream), 1)
	require.NoError(t, d.Close())
	eventually.Within(t, patience, func() bool { return len(consumers(t, stream)) == 0 }, "the consumer expires")
}
