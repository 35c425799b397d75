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

func TestAppsAtTheSameAddressCanBeDifferentReplicas(t *testing.T) {
	name := func(address, appHost, owner string) string {
		env := func(variable string) (string, bool) {
			value, ok := map[string]string{"DAPR_APP_OWNER_PID": owner}[variable]
			return value, ok
		}
		s := &Sidecar{o: &Options{AppChannelAddress: appHost, AppPort: 80, InternalPort: 1}, lookupEnv: env}
		return s.replicaName(address)
	}
	require.NotEqual(t, name("10.0.0.2:1", "app", ""), name("10.0.0.3:1", "app", ""), "two machines")
	require.Equal(t, name("10.0.0.2:1", "app", ""), name("10.0.0.2:2", "app", ""), "dapr run has chosen another port")
	require.NotEqual(t, name("10.0.0.2:1", "", "7"), name("10.0.0.2:1", "", "8"), "another dapr run has started the app")
}
