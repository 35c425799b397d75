package all

import (
	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/postgresql"
)

func init() {
	vector.Drivers.Register("vector.postgresql", postgresql.New)
	vector.Drivers.ObeyContext("vector.postgresql")
}
