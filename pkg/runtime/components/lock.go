package components

import (
	"github.com/hyperdapr/dapr/pkg/runtime/lock"
	"github.com/hyperdapr/dapr/pkg/runtime/lock/redis"
)

func init() {
	lock.Drivers.Register("lock.redis", Library(redis.New))
}
