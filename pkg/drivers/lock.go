package drivers

import (
	"github.com/hyperdapr/dapr/pkg/blocks/lock"
	"github.com/hyperdapr/dapr/pkg/drivers/lock/redis"
)

func init() {
	lock.Drivers.Register("lock.redis", Library(redis.New))
}
