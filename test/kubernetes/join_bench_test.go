//go:build kubernetes

package kubernetes

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// BenchmarkJoin compares "dapr run --join" with "kubectl port-forward". It needs a cluster without Dapr.
func BenchmarkJoin(b *testing.B) {
	c := startedCluster(b)
	c.loadRuntime(b)
	c.dapr(b, "init", "-k", "--wait", "--timeout", "240")
	defer c.dapr(b, "uninstall", "-k", "--all", "--yes")
	c.waitForInjector(b)
	m, remove := c.newTeam(b)
	defer remove()
	m.kubectl(b, "create", "configmap", "dapr-join")
	m.deploy(b, "front", "shop")

	starting := func(start func(*testing.B) *process) measure {
		return func(b *testing.B) time.Duration {
			begin := time.Now()
			defer start(b).interrupt(b)
			return time.Since(begin)
		}
	}
	compare(b, "start", "port-forward", "session", starting(func(b *testing.B) *process {
		_, p := m.portForward(b, "shop", "3000")
		return p
	}), starting(func(b *testing.B) *process { return m.join(b, "shop", "ann").process }))

	// Each of these calls crosses the API server once.
	app, _ := m.portForward(b, "front", "3000")
	sidecar, _ := m.portForward(b, "front", "3500")
	ann := m.join(b, "front", "ann")
	const batch = 50
	calling := func(url string, requests int) measure {
		return func(b *testing.B) time.Duration {
			begin := time.Now()
			for range requests {
				_, err := request(b.Context(), url, "", "")
				require.NoError(b, err)
			}
			return time.Since(begin) / batch
		}
	}
	// The pod's app calls the local one through its sidecar. The baseline has no sidecar.
	compare(b, "call-in", "port-forward", "session", calling(app+"/name", batch), calling(fmt.Sprintf("%s/repeat/%d/front/ann", app, batch), 1))
	const invoke = "/v1.0/invoke/shop/method/name"
	compare(b, "call-out", "port-forward", "session", calling(sidecar+invoke, batch), calling(ann.api+invoke, batch))
}

// measure does some work, and returns the time that counts.
type measure func(*testing.B) time.Duration

// compare reports the medians of two measures. They take turns, so that other load on the machine slows both.
func compare(b *testing.B, name, baselineName, ownName string, baseline, own measure) {
	b.Run(name, func(b *testing.B) {
		var times [2][]time.Duration
		for b.Loop() {
			times[0], times[1] = append(times[0], baseline(b)), append(times[1], own(b))
		}
		median := func(all []time.Duration) float64 {
			slices.Sort(all)
			return all[len(all)/2].Seconds() * 1000
		}
		b.ReportMetric(0, "ns/op")
		b.ReportMetric(median(times[0]), "ms/"+baselineName)
		b.ReportMetric(median(times[1]), "ms/"+ownName)
		b.ReportMetric(median(times[1])/median(times[0]), "ratio")
	})
}
