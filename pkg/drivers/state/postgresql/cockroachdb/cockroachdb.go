// Package cockroachdb is the state store for CockroachDB. Its code is in the package pgstore, which PostgreSQL shares.
package cockroachdb

import (
	"github.com/dapr/components-contrib/state"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/drivers/state/postgresql"
)

// New returns a store. Call Init before other methods.
func New(log logger.Logger) state.Store { return postgresql.NewCockroachDB(log) }
