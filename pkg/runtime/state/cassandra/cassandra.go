// Package cassandra is the state store for Apache Cassandra: the driver of components-contrib, with the rule for its keys.
package cassandra

import (
	"github.com/dapr/components-contrib/state"
	driver "github.com/dapr/components-contrib/state/cassandra"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/runtime/state/keyrule"
)

type store struct {
	*driver.Cassandra
	keyrule.Rule
}

// New returns a store. Call Init before other methods.
func New(log logger.Logger) state.Store {
	return store{driver.NewCassandraStateStore(log).(*driver.Cassandra), keyrule.Rule{MaxBytes: 65535, UTF8: true}}
}
