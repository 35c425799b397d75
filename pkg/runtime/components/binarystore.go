package components

import (
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/binarystore"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/binarystore/inmemory"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/binarystore/localstorage"
)

func init() {
	binarystore.Drivers.Register("binarystore.in-memory", inmemory.New)
	binarystore.Drivers.Register("binarystore.localstorage", localstorage.New)
}
