package drivers

import (
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/inmemory"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/jetstream"
	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/redis"
)

func init() {
	pubsub.Drivers.Register("pubsub.in-memory", Library(inmemory.New))
	pubsub.Drivers.Register("pubsub.jetstream", Library(jetstream.New))
	pubsub.Drivers.Register("pubsub.redis", Library(redis.New))
	pubsub.Drivers.ObeyContext("pubsub.in-memory", "pubsub.jetstream")
}
