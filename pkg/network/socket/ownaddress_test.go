package socket_test

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/network/socket"
)

func TestAContainerOnSeveralNetworks(t *testing.T) {
	var n socket.OwnNetworks
	for _, p := range []string{"127.0.0.1/8", "fe80::2/64", "fd00::2/64", "10.1.0.2/24", "10.2.0.2/24"} {
		n = append(n, netip.MustParsePrefix(p))
	}
	require.Equal(t, n[3:], n.External())
	require.Equal(t, n[2:3], n[:3].External())
	require.Empty(t, n[:2].External())

	neighbor := netip.MustParseAddr("::ffff:10.2.0.9")
	own, _ := n.Beside(neighbor)
	require.Equal(t, "10.2.0.2", own.String())
	require.True(t, n.Has(own))
	require.False(t, n.Has(neighbor))
	_, found := n.Beside(netip.MustParseAddr("10.3.0.9"))
	require.False(t, found)
}
