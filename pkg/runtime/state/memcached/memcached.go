// Package memcached is the state store for memcached: the driver of components-contrib, with the rule for its keys.
package memcached

import (
	"github.com/dapr/components-contrib/state"
	driver "github.com/dapr/components-contrib/state/memcached"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/runtime/state/keyrule"
)

type store struct {
	*driver.Memcached
	keyrule.Rule
}

// New returns a store. Call Init before other methods.
func New(log logger.Logger) state.Store {
	return store{driver.NewMemCacheStateStore(log).(*driver.Memcached), keyrule.Rule{MaxBytes: 250, NoControl: true, Forbidden: " "}}
}
