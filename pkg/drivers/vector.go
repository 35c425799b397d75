package drivers

import (
	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/inmemory"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/sqlite"
)

func init() {
	vector.Drivers.Register("vector.in-memory", inmemory.New)
	vector.Drivers.Register("vector.sqlite", sqlite.New) // it goes on loading a collection after a call has timed out
	vector.Drivers.ObeyContext("vector.in-memory")
}
