package nameresolution

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/dns/dnsmessage"
)

// response returns the packet in which a sidecar at 10.0.0.2:50002 announces its app.
func response(tb testing.TB, appID string, ttl uint32) []byte {
	tb.Helper()
	host, instance := dnsmessage.MustNewName("box.local."), dnsmessage.MustNewName("box:1."+appID+".local.")
	message := dnsmessage.Message{Header: dnsmessage.Header{Response: true}, Additionals: []dnsmessage.Resource{
		{Header: dnsmessage.ResourceHeader{Name: instance, TTL: ttl}, Body: &dnsmessage.SRVResource{Target: host, Port: 50002}},
		{Header: dnsmessage.ResourceHeader{Name: host, TTL: ttl}, Body: &dnsmessage.AResource{A: [4]byte{10, 0, 0, 2}}},
	}}
	packet, err := message.Pack()
	require.NoError(tb, err)
	return packet
}

func TestOnlyARunningSidecarOfTheAppCounts(t *testing.T) {
	require.Equal(t, []netip.AddrPort{netip.MustParseAddrPort("10.0.0.2:50002")}, parse(response(t, "orders", 60), "orders"))
	require.Empty(t, parse(response(t, "preorders", 60), "orders"))
	require.Empty(t, parse(response(t, "orders", 0), "orders"))
	require.Empty(t, parse(response(t, "orders", 60)[:30], "orders"))
}

// Any host on the network can send these packets.
func FuzzParse(f *testing.F) {
	f.Add(response(f, "orders", 60))
	f.Add(response(f, "users", 60))
	f.Fuzz(func(t *testing.T, packet []byte) {
		for _, address := range parse(packet, "orders") {
			require.True(t, address.IsValid())
			require.Contains(t, string(packet), "orders")
		}
	})
}

func TestTheSourceReplacesOnlyAnUnreachableAddress(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	open := netip.MustParseAddrPort(l.Addr().String())
	closed := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.2"), open.Port())
	for _, r := range []responder{{closed, open.Addr()}, {open, closed.Addr()}} {
		address, ok := r.address(t.Context(), nil, nil)
		require.True(t, ok)
		require.Equal(t, open.String(), address)
	}
}
