package all

import (
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search/postgresql"
)

func init() {
	search.Drivers.Register("search.postgresql", postgresql.New)
	search.Drivers.ObeyContext("search.postgresql")
}
