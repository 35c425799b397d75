//go:build kubernetes

package kubernetes

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// TestBrokenReplica breaks one replica of each app, and then the control plane, under traffic. No workflow may fail,
// and nothing that was acknowledged may be lost.
func TestBrokenReplica(t *testing.T) {
	tier.Second(t, "injects faults into a cluster")
	c := startedCluster(t)
	tr := &traffic{c: c}
	c.runSteps(t, []step{
		{name: "the traffic starts", do: tr.startOnOneNode(initialise)},
		{name: "apps crash in a loop", do: tr.crashLoop},
		{name: "a release never starts", do: underPageViews(tr.step(brokenRelease, everything...))},
		{name: "placement restarts", do: underPageViews(tr.step(underWorkflows(restartPlacement), calls, events, jobs))},
		{name: "the control plane is down", do: underPageViews(tr.step(underWorkflows(interruptControlPlane), calls, events))},
		{name: "apps get health checks", do: tr.step(enableHealthChecks, everything...)},
		{name: "apps with health checks crash in a loop", do: tr.crashLoop},
		{name: "everything is removed", do: tr.endOnOneNode},
	})
}

// underPageViews returns a step during which a page behind the Service of the actors' app must respond.
func underPageViews(do func(*testing.T, cluster)) func(*testing.T, cluster) {
	return func(t *testing.T, c cluster) {
		c.kubectl(t, "apply", "-f", "testdata/page.yaml")
		defer c.kubectl(t, "delete", "-f", "testdata/page.yaml")
		views := load{c, c.waitForPod(t, "app=load", "2/2").Metadata.Name}
		c.kubectl(t, "exec", views.pod, "-c", "probe", "--", "/probe", "once", "http://website/page")
		views.waitForCalls(t)
		views.step(do)(t, c)
	}
}

// crashLoop kills one replica of each app again and again. The kubelet restarts them after 0, 10, 20, 40 and 80
// seconds. All traffic must recover within one of these pauses, so a slow machine only needs more crashes.
func (tr *traffic) crashLoop(t *testing.T, c cluster) {
	const fewestCrashes, mostCrashes = 3, 5
	counters, shop := c.pods(t, "app=counters")[0], c.pods(t, "app=shop")[0]
	runs := func(p pod) bool { return slices.Contains(slices.Collect(maps.Values(c.processes(t, p))), "probe") }
	moved := false
	for n := 1; n <= fewestCrashes || !moved; n++ {
		require.LessOrEqual(t, n, mostCrashes, "the traffic recovers only when the crashed apps are back")
		t.Logf("crash %d", n)
		tr.step(underWorkflows(func(t *testing.T, c cluster) {
			c.killApp(t, counters)
			c.killApp(t, shop)
			tr.settle(t)
			moved = !runs(counters) && !runs(shop)
			eventually.Within(t, 3*time.Minute, func() bool { return runs(counters) && runs(shop) }, "the apps are restarted")
			c.waitForHosts(t)
			c.waitForMetric(t, counters, `dapr_runtime_actor_active_actors{actor_type="counter"`, 0)
			const received = "dapr_runtime_service_invocation_req_recv_total{"
			c.waitForMetric(t, shop, received, c.waitForMetric(t, shop, received, 0)+10)
		}))(t, c)
	}
}

func (c cluster) killApp(t *testing.T, p pod) {
	t.Helper()
	for pid, name := range c.processes(t, p) {
		if name == "probe" {
			require.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
			return
		}
	}
	t.Fatalf("the app of %s does not run", p.Metadata.Name)
}

// waitForMetric waits until the sidecar's first series with the prefix is above a value, and returns it.
func (c cluster) waitForMetric(t *testing.T, p pod, prefix string, above float64) (value float64) {
	t.Helper()
	series := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(prefix) + `.* (\S+)$`)
	eventually.NoError(t, 2*time.Minute, func() error {
		metrics, err := c.get(t, "http://"+p.Status.PodIP+":9090/metrics")
		if err != nil {
			return err
		}
		found := series.FindStringSubmatch(metrics)
		if found == nil {
			return fmt.Errorf("%s has no series %s", p.Metadata.Name, prefix)
		}
		value, err = strconv.ParseFloat(found[1], 64)
		if err == nil && value <= above {
			return fmt.Errorf("%s has %s, which is not above %g", p.Metadata.Name, found[0], above)
		}
		return err
	})
	return value
}

func enableHealthChecks(t *testing.T, c cluster) {
	const patch = `{"spec":{"template":{"metadata":{"annotations":{"dapr.io/enable-app-health-check":"true"}}}}}`
	c.kubectl(t, "patch", "deployment/counters", "deployment/shop", "-p", patch)
	for _, app := range []string{"counters", "shop"} {
		c.kubectl(t, "rollout", "status", "deployment/"+app, "--timeout=180s")
	}
	c.waitForHosts(t)
}

// brokenRelease rolls out apps whose ports never open. That of the workflows has a worker whose activities fail.
// Workflows run while the release arrives, while it is stuck, and while it is rolled back.
func brokenRelease(t *testing.T, c cluster) {
	underWorkflows(func(t *testing.T, c cluster) {
		const patch = `{"spec":{"template":{"metadata":{"labels":{"release":"broken"}},"spec":{"containers":[{"name":"probe","args":[%q]}]}}}}`
		c.kubectl(t, "patch", "deployment/counters", "-p", fmt.Sprintf(patch, "fail"))
		c.kubectl(t, "patch", "deployment/shop", "-p", fmt.Sprintf(patch, "wait"))
		c.waitForPod(t, "app=shop,release=broken", "1/2")
		broken := c.waitForPod(t, "app=counters,release=broken", "1/2")
		eventually.NoError(t, time.Minute, func() error {
			metadata, err := c.get(t, "http://"+broken.Status.PodIP+":3501/v1.0/metadata")
			if err == nil && !strings.Contains(metadata, `"connectedWorkers":1`) {
				return fmt.Errorf("the worker has not connected: %s", metadata)
			}
			return err
		})
	})(t, c)
	underWorkflows(func(*testing.T, cluster) {})(t, c)
	underWorkflows(func(t *testing.T, c cluster) {
		require.Len(t, c.pods(t, "app in (counters,shop),!release"), 4, "the rollout has replaced no pod")
		c.kubectl(t, "rollout", "undo", "deployment/counters", "deployment/shop")
		c.waitForHosts(t)
	})(t, c)
}

func restartPlacement(t *testing.T, c cluster) {
	c.kubectl(t, "rollout", "restart", "statefulset/dapr-placement-server", "-n", controlPlane)
	c.kubectl(t, "rollout", "status", "statefulset/dapr-placement-server", "-n", controlPlane, "--timeout=120s")
}

// interruptControlPlane stops all services for three times as long as Kubernetes needs to take an unready pod out of
// its Service.
func interruptControlPlane(t *testing.T, c cluster) {
	const seconds, outage = 15, "dapr_runtime_actor_placement_outage_seconds{"
	c.kubectl(t, "scale", "deployments,statefulsets", "--all", "-n", controlPlane, "--replicas=0")
	c.kubectl(t, "wait", "--for=delete", "pods", "--all", "-n", controlPlane, "--timeout=120s")
	host := c.pods(t, "app=counters")[0]
	c.waitForMetric(t, host, outage, c.waitForMetric(t, host, outage, 0)+seconds)
	c.waitForHosts(t)
	c.kubectl(t, "scale", "deployments,statefulsets", "--all", "-n", controlPlane, "--replicas=1")
	c.kubectl(t, "rollout", "status", "deployments,statefulsets", "-n", controlPlane, "--timeout=180s")
	c.waitForInjector(t)
}
