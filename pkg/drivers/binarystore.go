package drivers

import (
	"github.com/hyperdapr/dapr/pkg/blocks/binarystore"
	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/inmemory"
	"github.com/hyperdapr/dapr/pkg/drivers/binarystore/localstorage"
)

func init() {
	binarystore.Drivers.Register("binarystore.in-memory", inmemory.New)
	binarystore.Drivers.Register("binarystore.localstorage", localstorage.New)
}
