package runner

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPortsOfAppsAreNotThoseThatTheSystemHandsOut(t *testing.T) {
	apps := []RunOptions{{FreeAppPort: true}, {FreeAppPort: true}}
	require.NoError(t, chooseAppPorts(apps))
	require.NotEqual(t, apps[0].AppPort, apps[1].AppPort)
	require.Greater(t, min(apps[0].AppPort, apps[1].AppPort), 60999)
}
