//go:build kubernetes

package kubernetes

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// BenchmarkJoin compares "dapr run --join" with "kubectl port-forward". It needs a cluster without Dapr.
func BenchmarkJoin(b *testing.B) {
	c := startedCluster(b)
	c.loadRuntime(b)
	c.dapr(b, "init", "-k", "--wait", "--timeout", "240")
	defer c.dapr(b, "uninstall", "-k", "--all", "--yes")
	c.waitForInjector(b)
	benchmarkJoin(b, c)
}

func benchmarkJoin(b *testing.B, c cluster) {
	m, remove := c.newTeam(b)
	defer remove()
	m.kubectl(b, "create", "configmap", "dapr-join")
	m.deploy(b, "front", "shop")

	starts := func(name string, start func(b *testing.B) *process) {
		b.Run("start/"+name, func(b *testing.B) {
			for b.Loop() {
				p := start(b)
				b.StopTimer()
				p.interrupt(b)
				b.StartTimer()
			}
		})
	}
	starts("port-forward", func(b *testing.B) *process {
		_, p := m.portForward(b, "shop", "3000")
		return p
	})
	starts("session", func(b *testing.B) *process { return m.join(b, "shop", "ann").process })

	// Each of these calls crosses the API server once.
	app, _ := m.portForward(b, "shop", "3000")
	sidecar, _ := m.portForward(b, "front", "3500")
	front, _ := m.portForward(b, "front", "3000")
	ann := m.join(b, "front", "ann")
	calls := func(name, url string) {
		b.Run("call/"+name, func(b *testing.B) {
			for b.Loop() {
				_, err := request(b.Context(), url, "", "")
				require.NoError(b, err)
			}
		})
	}
	calls("port-forward-to-app", app+"/name")
	b.Run("call/session-in", func(b *testing.B) { // the pod's app calls the local one through its sidecar
		_, err := request(b.Context(), fmt.Sprintf("%s/repeat/%d/front/ann", front, b.N), "", "")
		require.NoError(b, err)
	})
	calls("port-forward-to-sidecar", sidecar+"/v1.0/invoke/shop/method/name")
	calls("session-out", ann.api+"/v1.0/invoke/shop/method/name")
}
