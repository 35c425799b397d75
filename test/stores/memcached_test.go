package stores

import (
	"testing"

	"github.com/hyperdapr/dapr/pkg/runtime/state/statetest"
	"github.com/hyperdapr/dapr/test/servers"
)

func TestMemcached(t *testing.T) {
	t.Parallel()
	s := spec("state.memcached", "v1", map[string]string{"hosts": servers.Memcached(t), "timeout": "60000"})
	statetest.Run(t, s, statetest.ETags, statetest.KeyLists, statetest.Transactions, statetest.LargeValues, statetest.AnyKeys)
}
