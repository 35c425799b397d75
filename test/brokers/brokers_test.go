// Package brokers runs the tests of pubsubtest with real brokers.
package brokers

import (
	"flag"
	"testing"
	"time"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/nats-io/nats.go"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/drivers"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/inmemory"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/kafka"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pubsubtest"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/test/helpers/natstest"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestMain(m *testing.M) {
	pubsub.Drivers.Register("pubsub.kafka", drivers.Library(kafka.NewPubSub))
	// Each broker's test runs about ten of its own at once, so more brokers at a time would only starve each other.
	// The command line overrides this value.
	if err := flag.Set("test.parallel", "3"); err != nil {
		panic(err)
	}
	m.Run()
}

func brokerOf(typ string, metadata map[string]string) pubsubtest.Broker {
	return pubsubtest.Broker{Component: component.Spec{Type: typ, Version: "v1", Metadata: metadata}}
}

func TestInMemory(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"", "single", "parallel"} {
		b := brokerOf("pubsub.in-memory", map[string]string{"concurrencyMode": mode})
		b.Forgets, b.Copies, b.Blocks, b.Wildcard, b.Separator = true, true, mode == "single", "wild.*", "."
		b.BroadcastHasGaps = true
		b.Unbatched = mode == "single"
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			pubsubtest.Run(t, b)
		})
	}
}

// Settings of pubsub.in-memory: concurrencyMode.
func TestInMemoryConcurrency(t *testing.T) {
	open := func(settings map[string]string) (broker.Behaviour, error) {
		d := inmemory.New(nil)
		defer d.Close()
		err := d.Init(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: settings}})
		return d.(broker.Declarer).Behaviour(), err
	}
	b, err := open(map[string]string{"concurrencyMode": "single"})
	require.NoError(t, err)
	require.Equal(t, 1, b.Parallel)
	require.Equal(t, "concurrencyMode", b.ParallelSetting, "the limit does not grow")
	b, err = open(map[string]string{"ConcurrencyMode": "parallel"})
	require.NoError(t, err)
	require.Equal(t, 10, b.Parallel)
	_, err = open(map[string]string{"concurrencyMode": "many"})
	require.ErrorContains(t, err, "concurrencyMode")
}

func TestRedis(t *testing.T) {
	t.Parallel()
	server := servers.Redis(t)
	cable, silent := servers.NewCable(t, server), servers.NewCable(t, server)
	b := brokerOf("pubsub.redis", map[string]string{"readTimeout": "1m", "redisHost": cable.Address})
	b.Disconnect, b.Durable = cable.Replug, true
	b.Meter = cable
	b.Silent = &pubsubtest.SilentRoute{Settings: map[string]string{"redisHost": silent.Address, "readTimeout": "10m"}, Forget: silent.Forget}
	pubsubtest.Run(t, b)
}

func TestRedisCluster(t *testing.T) {
	t.Parallel()
	pubsubtest.Run(t, brokerOf("pubsub.redis", map[string]string{"readTimeout": "1m", "redisHost": servers.RedisCluster(t)[0].Primary, "redisType": "cluster"}))
}

func TestJetStream(t *testing.T) {
	t.Parallel()
	server := natstest.JetStream(t, pubsubtest.Topics...)
	cable, silent := servers.NewCable(t, server), servers.NewCable(t, server)
	b := brokerOf("pubsub.jetstream", map[string]string{"natsURL": "nats://" + cable.Address, "deliverPolicy": "all"})
	b.SmallTopic = addSmallStream(t, server)
	b.Hasty = map[string]string{"ackWait": "2s"}
	b.Refused = &envelope.Event{Data: make([]byte, 2<<20)}
	b.Disconnect, b.Durable, b.FixedTopics, b.Wildcard, b.Separator = cable.Replug, true, true, "wild.*", "."
	b.Meter = cable
	b.Silent = &pubsubtest.SilentRoute{Settings: map[string]string{"natsURL": "nats://" + silent.Address}, Forget: silent.Forget}
	pubsubtest.Run(t, b)
}

// addSmallStream adds a stream for messages of at most 10 kB, and returns its topic.
func addSmallStream(t *testing.T, address string) string {
	t.Helper()
	conn, err := nats.Connect(address, nats.Timeout(time.Minute))
	require.NoError(t, err)
	defer conn.Close()
	streams, err := conn.JetStream()
	require.NoError(t, err)
	_, err = streams.AddStream(&nats.StreamConfig{Name: "small", Subjects: []string{"small"}, MaxMsgSize: 10_000})
	require.NoError(t, err)
	return "small"
}
