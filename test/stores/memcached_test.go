package stores

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestMemcached(t *testing.T) {
	t.Parallel()
	s := spec("state.memcached", "v1", map[string]string{"hosts": servers.Memcached(t), "timeout": "60000"})
	statetest.Run(t, s, statetest.ETags, statetest.Transactions, statetest.LargeValues, statetest.AnyKeys)
	wantCapacity(t, s, sized(1<<20-69), sized(1<<20-68))
	wantCapacity(t, s, lasting("3000000"), lasting("2000000000"))

	t.Run("two servers", func(t *testing.T) {
		c := newClient(t, with(s, "hosts", s.Metadata["hosts"]+","+servers.Memcached(t)))
		var keys []string
		for i := range 20 {
			r := jsonValue(fmt.Sprintf("spread-%02d", i), `1`)
			r.Metadata = map[string]string{"ttlInSeconds": "3600"}
			require.NoError(t, c.save(r))
			keys = append(keys, r.Key)
		}
		require.Equal(t, keys, c.keys("spread-"))
		items, err := c.BulkGet(t.Context(), "statestore", keys, 0, map[string]string{"daprExpiry": "true"})
		require.NoError(t, err)
		for _, item := range items {
			require.NotEmpty(t, item.Metadata["ttlExpireTime"], item.Key)
		}
	})
}
