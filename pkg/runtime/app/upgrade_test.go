package app

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzUpgrades(f *testing.F) {
	for _, seed := range []string{"", "websocket", "H2C", "TLS/1.2,\tHTTP/2.0 , raw/1", ",/,"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, offer string) {
		req := &Request{Upgrade: Upgrades(offer, "WebSocket/13")}
		require.True(t, req.Offers("websocket"))
		for _, own := range []string{"h2c", "HTTP/2.0", "TLS/1.3"} {
			require.False(t, req.Offers(own), own)
		}
		require.Equal(t, req.Upgrade, Upgrades(req.Upgrade))
	})
}
