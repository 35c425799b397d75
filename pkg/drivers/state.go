package drivers

import (
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/inmemory"
	"github.com/hyperdapr/dapr/pkg/drivers/state/jetstream"
	"github.com/hyperdapr/dapr/pkg/drivers/state/redis"
	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlite"
)

func init() {
	state.Drivers.Register("state.in-memory", Library(inmemory.New))
	state.Drivers.Register("state.jetstream", Library(jetstream.New))
	state.Drivers.Register("state.redis", Library(redis.New))
	state.Drivers.Register("state.sqlite", Library(sqlite.New))
	state.Drivers.ObeyContext("state.in-memory", "state.jetstream", "state.redis", "state.sqlite")
}
