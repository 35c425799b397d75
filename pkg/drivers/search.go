package drivers

import (
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/drivers/search/sqlite"
)

func init() {
	search.Drivers.Register("search.in-memory", sqlite.NewInMemory)
	search.Drivers.Register("search.sqlite", sqlite.New)
	search.Drivers.ObeyContext("search.in-memory", "search.sqlite")
}
