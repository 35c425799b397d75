package brokers

import (
	"testing"

	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/pubsubtest"
	"github.com/hyperdapr/dapr/test/helpers/natstest"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestInspectRedis(t *testing.T) {
	t.Parallel()
	pubsubtest.Inspect(t, brokerOf("pubsub.redis", map[string]string{"readTimeout": "1m", "redisHost": servers.Redis(t)}).Component)
}

func TestInspectRedisCluster(t *testing.T) {
	t.Parallel()
	pubsubtest.Inspect(t, brokerOf("pubsub.redis", map[string]string{"readTimeout": "1m", "redisHost": servers.RedisCluster(t)[0].Primary, "redisType": "cluster"}).Component)
}

func TestInspectJetStream(t *testing.T) {
	t.Parallel()
	// With the policy new, the server cannot reset a consumer, as older ones never can.
	for _, policy := range []string{"all", "new"} {
		t.Run(policy, func(t *testing.T) {
			t.Parallel()
			pubsubtest.Inspect(t, brokerOf("pubsub.jetstream", map[string]string{"natsURL": "nats://" + natstest.JetStream(t, "look.>", "defaultlook.>"), "deliverPolicy": policy}).Component)
		})
	}
}
