// Package postgresql is the state store for PostgreSQL. Its code is in the package pgstore, which CockroachDB shares.
package postgresql

import (
	"github.com/dapr/components-contrib/state"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/drivers/state/postgresql"
)

// NewV1 returns a store for components of version v1. Call Init before other methods.
func NewV1(log logger.Logger) state.Store { return postgresql.NewV1(log) }

// NewV2 returns a store for components of version v2. Call Init before other methods.
func NewV2(log logger.Logger) state.Store { return postgresql.NewV2(log) }
