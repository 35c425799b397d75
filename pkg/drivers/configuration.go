package drivers

import (
	"github.com/hyperdapr/dapr/pkg/blocks/configuration"
	"github.com/hyperdapr/dapr/pkg/drivers/configuration/kubernetes"
	"github.com/hyperdapr/dapr/pkg/drivers/configuration/redis"
)

func init() {
	configuration.Drivers.Register("configuration.kubernetes", Library(kubernetes.New))
	configuration.Drivers.Register("configuration.redis", Library(redis.New))
	configuration.Drivers.ObeyContext("configuration.kubernetes", "configuration.redis")
}
