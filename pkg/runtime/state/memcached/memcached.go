// Package memcached is the state store for memcached: the driver of components-contrib, with the rule for its keys.
package memcached

import (
	"github.com/dapr/components-contrib/state"
	driver "github.com/dapr/components-contrib/state/memcached"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/batch"
	"github.com/hyperdapr/dapr/pkg/runtime/state/keyrule"
)

type store struct {
	*driver.Memcached
	keyrule.Rule
	batch.OneByOne
}

// New returns a store. Call Init before other methods.
func New(log logger.Logger) state.Store {
	return store{Memcached: driver.NewMemCacheStateStore(log).(*driver.Memcached), Rule: keyrule.Rule{MaxBytes: 250, NoControl: true, Forbidden: " "}}
}
