package sidecar

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheNameOfAReplicaOutlastsItsSidecar(t *testing.T) {
	name := func(address, appHost string, appPort int) string {
		s := &Sidecar{o: &Options{AppChannelAddress: appHost, AppPort: appPort}, lookupEnv: func(string) (string, bool) { return "", false }}
		return s.replicaName(address)
	}
	beside := name("10.0.0.2:1", "127.0.0.1", 80)
	require.Equal(t, beside, name("10.0.0.2:2", "127.0.0.1", 80))
	require.NotEqual(t, beside, name("10.0.0.2:1", "127.0.0.1", 81))
	require.NotEqual(t, beside, name("10.0.0.3:1", "127.0.0.1", 80))

	apart := name("10.0.0.2:1", "shop-1", 80)
	require.Equal(t, apart, name("10.0.0.3:2", "shop-1", 80))
	require.NotEqual(t, apart, name("10.0.0.2:1", "shop-2", 80))
}
