package cassandra

import (
	"net"
	"testing"

	"github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestAScanWithoutRangesFollowsTheServersPages(t *testing.T) {
	host, port, err := net.SplitHostPort(servers.Cassandra(t))
	require.NoError(t, err)
	var settings state.Metadata
	settings.Properties = map[string]string{"hosts": host, "port": port}
	s := New(nil).(*store)
	require.NoError(t, s.Init(t.Context(), settings))
	defer s.Close()
	want := []string{"a", "b", "c", "d", "e"}
	for _, key := range want {
		require.NoError(t, s.Set(t.Context(), &state.SetRequest{Key: key, Value: []byte("1")}))
	}

	// A scan begins at this position if the partitioner is not Murmur3.
	token := position{}.token()
	var got []string
	for _, size := range []int{2, 2, 1} {
		require.NotEmpty(t, token)
		page, err := s.ScanKeys(t.Context(), driver.ScanRequest{Limit: 2, Token: token})
		require.NoError(t, err)
		require.Len(t, page.Keys, size)
		for _, key := range page.Keys {
			got = append(got, key.Name)
		}
		token = page.Token
	}
	require.Empty(t, token)
	require.ElementsMatch(t, want, got)
}
