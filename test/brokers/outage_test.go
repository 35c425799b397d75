package brokers

import (
	"testing"

	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pubsubtest"
	"github.com/hyperdapr/dapr/test/helpers/kafkatest"
	"github.com/hyperdapr/dapr/test/helpers/natstest"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

func TestFailedPublishesAreNotStoredLater(t *testing.T) {
	tier.Second(t, "waits for calls to fail")
	t.Parallel()
	through := func(t *testing.T, cable *servers.Cable, typ string, settings map[string]string) {
		t.Helper()
		pubsubtest.ForgetsFailedPublishes(t, brokerOf(typ, settings).Component, "orders", cable.Pull, cable.Plug)
	}
	together(t, map[string]func(*testing.T){
		"Kafka": func(t *testing.T) {
			cable := kafkatest.BehindCable(t, "orders")
			through(t, cable, "pubsub.kafka", map[string]string{"brokers": cable.Address, "authType": "none"})
		},
		"NATS": func(t *testing.T) {
			cable := servers.NewCable(t, natstest.JetStream(t, "orders"))
			through(t, cable, "pubsub.jetstream", map[string]string{"natsURL": "nats://" + cable.Address, "ackWait": "2s"})
		},
		"Redis": func(t *testing.T) {
			cable := servers.NewCable(t, servers.Redis(t))
			through(t, cable, "pubsub.redis", map[string]string{"redisHost": cable.Address})
		},
	})
}

// RabbitMQ and MQTT have only one address.
func TestASilentFirstAddressIsSkipped(t *testing.T) {
	tier.Second(t, "waits for a silent peer")
	t.Parallel()
	silent := servers.SilentAddress(t, "127.0.0.1:0")
	skips := func(t *testing.T, typ, setting, first string, settings map[string]string) {
		t.Helper()
		pubsubtest.SkipsSilentAddress(t, brokerOf(typ, settings).Component, "orders", setting, first)
	}
	together(t, map[string]func(*testing.T){
		"Kafka": func(t *testing.T) {
			address, _ := kafkatest.Broker(t, "orders")
			skips(t, "pubsub.kafka", "brokers", silent, map[string]string{"brokers": address, "authType": "none"})
		},
		"NATS": func(t *testing.T) {
			skips(t, "pubsub.jetstream", "natsURL", "nats://"+silent, map[string]string{"natsURL": "nats://" + natstest.JetStream(t, "orders")})
		},
		"Redis Cluster": func(t *testing.T) {
			skips(t, "pubsub.redis", "redisHost", silent, map[string]string{"redisHost": servers.RedisCluster(t)[0].Primary, "redisType": "cluster"})
		},
		"Redis Sentinel": func(t *testing.T) {
			sentinel := servers.RedisSentinel(t, servers.Redis(t))
			skips(t, "pubsub.redis", "redisHost", silent, map[string]string{"redisHost": sentinel, "failover": "true", "sentinelMasterName": "main"})
		},
	})
}
