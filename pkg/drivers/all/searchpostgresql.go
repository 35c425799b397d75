package all

import (
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/drivers/search/postgresql"
)

func init() {
	search.Drivers.Register("search.postgresql", postgresql.New)
	search.Drivers.ObeyContext("search.postgresql")
}
