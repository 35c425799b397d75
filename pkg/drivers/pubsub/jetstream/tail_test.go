package jetstream_test

import (
	"context"
	"iter"
	"runtime"
	"strconv"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/nats-io/nats.go"
	natsjetstream "github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// follow begins a broadcast of the topic a. expect waits for its next event.
func follow(t *testing.T, d contrib.PubSub) (tail broker.Tail, expect func(data string)) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	timeout := time.AfterFunc(patience, cancel)
	tail = d.(broker.Declarer).Behaviour().Broadcast(contrib.SubscribeRequest{Topic: "a"})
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
		count, err := tail.(broker.Unsettler).Unsettled(t.Context(), "a")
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

	recreateStream(t, settings, stream.CachedInfo().Config)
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

// The stream deletes an event for which it has no consumer, and an idle consumer expires after 10 seconds.
func TestAStuckAppKeepsItsBacklogInAnInterestStream(t *testing.T) {
	t.Parallel()
	d := startWithInterestStream(t)
	_, expect := follow(t, d)
	const events = 1000 // more than one request fetches
	for i := range events {
		publish(t, d, strconv.Itoa(i))
	}
	expect("0")
	time.Sleep(13 * time.Second)
	publish(t, d, "last")
	for i := 1; i < events; i++ {
		expect(strconv.Itoa(i))
	}
	expect("last")
}

// It is not parallel, because it counts the allocations of the whole process.
func TestAnIdleBroadcastOfAnInterestStreamNeedsLittleMemory(t *testing.T) {
	follow(t, startWithInterestStream(t))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	time.Sleep(3 * time.Second) // long enough for a request that keeps the consumer alive
	runtime.ReadMemStats(&after)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(8<<20))
}

func startWithInterestStream(t *testing.T) contrib.PubSub {
	t.Helper()
	settings := map[string]string{}
	d, stream := start(t, settings)
	config := stream.CachedInfo().Config
	config.Retention = natsjetstream.InterestPolicy
	recreateStream(t, settings, config)
	return d
}

func recreateStream(t *testing.T, settings map[string]string, config natsjetstream.StreamConfig) {
	t.Helper()
	conn, err := nats.Connect(settings["natsURL"], nats.Timeout(patience))
	require.NoError(t, err)
	defer conn.Close()
	admin, err := natsjetstream.New(conn)
	require.NoError(t, err)
	require.NoError(t, admin.DeleteStream(t.Context(), config.Name))
	_, err = admin.CreateStream(t.Context(), config)
	require.NoError(t, err)
}
