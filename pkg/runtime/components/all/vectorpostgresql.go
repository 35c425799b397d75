package all

import (
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/vector"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/vector/postgresql"
)

func init() {
	vector.Drivers.Register("vector.postgresql", postgresql.New)
	vector.Drivers.ObeyContext("vector.postgresql")
}
