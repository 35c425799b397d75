//go:build kubernetes

package kubernetes

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// hostPods says how the pods of testdata/hosts.yaml differ from that file.
type hostPods struct {
	// stop is how the apps react to SIGTERM; see stopAs in the probe.
	stop string
	// sleep is the duration of the apps' own preStop hook, and grace the pods' grace period, in seconds.
	sleep, grace int
	// grpc concerns only the shop. block is the annotation block-shutdown-duration.
	grpc, ordinary, mesh bool
	block                string
}

// replace replaces the pods of both apps in a rolling update, and waits until the old ones are gone.
func (h hostPods) replace(t *testing.T, c cluster) {
	type object = map[string]any
	for _, app := range []string{"counters", "shop"} {
		annotations := object{
			"kubectl.kubernetes.io/restartedAt": time.Now().Format(time.RFC3339Nano),
			"dapr.io/block-shutdown-duration":   h.block, "dapr.io/app-protocol": "http", "dapr.io/enable-native-sidecar": nil,
		}
		if h.grpc && app == "shop" {
			annotations["dapr.io/app-protocol"] = "grpc"
		}
		if h.ordinary {
			annotations["dapr.io/enable-native-sidecar"] = "false"
		}
		container := object{"name": "probe", "env": []object{{"name": "STOP", "value": h.stop}}, "lifecycle": nil}
		if h.sleep > 0 {
			container["lifecycle"] = object{"preStop": object{"sleep": object{"seconds": h.sleep}}}
		}
		patch, err := json.Marshal(object{"spec": object{"template": object{
			"metadata": object{"annotations": annotations, "labels": object{"sidecar.istio.io/inject": fmt.Sprint(h.mesh)}},
			"spec":     object{"containers": []object{container}, "terminationGracePeriodSeconds": cmp.Or(h.grace, 30)},
		}}})
		require.NoError(t, err)
		c.kubectl(t, "patch", "deployment", app, "-p", string(patch))
	}
	for _, app := range []string{"counters", "shop"} {
		c.kubectl(t, "rollout", "status", "deployment/"+app, "--timeout=180s")
	}
	c.waitForHosts(t)
}

// rollOut replaces apps that close their port on SIGTERM, and exit 15 seconds later. It needs today's sidecars, because
// the drain of cf984108 fails nested actor calls.
func (tr *traffic) rollOut(t *testing.T, c cluster) {
	tr.step(hostPods{stop: "drain"}.replace, everything...)(t, c)
	tr.step(tr.underLongTurns(hostPods{}.replace), everything...)(t, c)
	require.Empty(t, c.kubectl(t, "get", "events", "--field-selector=reason=FailedPreStopHook", "-o", "name"))
}

// TestRollouts stops pods under traffic, in the ways in which apps and Kubernetes do that. TestHighAvailability has
// the most common one. Each step replaces the pods with those that the next step stops.
func TestRollouts(t *testing.T) {
	c := startedCluster(t)
	tr := &traffic{c: c}
	flawless := func(next hostPods) func(*testing.T, cluster) { return tr.step(next.replace, everything...) }
	c.runSteps(t, []step{
		{name: "the traffic starts", do: tr.startOnOneNode(initialise)},
		{name: "apps stop gracefully", do: flawless(hostPods{stop: "drain"})},
		{name: "a scale-down", do: tr.step(tr.underLongTurns(scaleDown), everything...)},
		{name: "an eviction", do: tr.step(tr.underLongTurns(evict), everything...)},
		{name: "apps drain", do: flawless(hostPods{stop: "drain", ordinary: true})},
		{name: "apps drain beside ordinary sidecars", do: tr.underLongTurns(flawless(hostPods{stop: "drain", grpc: true}))},
		{name: "gRPC apps drain", do: flawless(hostPods{stop: "drain", grpc: true, ordinary: true, block: "10s"})},
		{name: "gRPC apps drain beside sidecars that block their end", do: flawless(hostPods{stop: "drain", mesh: true})},
		{name: "apps drain beside the proxy of a mesh", do: flawless(hostPods{stop: "at-once", sleep: 4})},
		{name: "apps exit after a preStop sleep", do: flawless(hostPods{stop: "never", grace: 5})},
		{name: "apps are killed", do: flawless(hostPods{stop: "at-once"})},
		{name: "apps exit at once", do: tr.onlyRunningFail(hostPods{stop: "at-once", ordinary: true}.replace)},
		{name: "apps exit at once beside ordinary sidecars", do: tr.onlyRunningFail(hostPods{}.replace)},
		{name: "everything is removed", do: tr.endOnOneNode},
	})
}

// startOnOneNode returns a step that installs a control plane, and starts the apps.
func (tr *traffic) startOnOneNode(install func(*testing.T, cluster)) func(*testing.T, cluster) {
	return func(t *testing.T, c cluster) {
		c.installWithRedis(t, install)
		c.kubectl(t, "label", "namespace", "default", "imitate/istio=true")
		hosts, err := os.ReadFile("testdata/hosts.yaml")
		require.NoError(t, err)
		// With the default strategy, one pod is replaced after the other.
		hosts = regexp.MustCompile(`(?m)^ +affinity:\n( {8}.*\n)+|^ +strategy:.*\n`).ReplaceAll(hosts, nil)
		file := filepath.Join(t.TempDir(), "hosts.yaml")
		require.NoError(t, os.WriteFile(file, hosts, 0o600))
		c.kubectl(t, "apply", "-f", file, "-f", "testdata/traffic.yaml")
		c.waitForHosts(t)
		tr.await(t)
	}
}

func (*traffic) endOnOneNode(t *testing.T, c cluster) {
	c.kubectl(t, "label", "namespace", "default", "imitate/istio-")
	c.removeWithRedis(t, "testdata/traffic.yaml", "testdata/hosts.yaml")
}

// installWithRedis loads the images, and starts Redis and the control plane.
func (c cluster) installWithRedis(t *testing.T, install func(*testing.T, cluster)) {
	t.Helper()
	c.loadRuntime(t)
	c.loadRedis(t)
	c.loadProbe(t)
	c.kubectl(t, "apply", "-f", sample("redis"))
	install(t, c)
	c.waitForInjector(t)
	c.kubectl(t, "rollout", "status", "deployment/redis", "--timeout=90s")
}

// removeWithRedis deletes the resources in the files, Redis and the control plane.
func (c cluster) removeWithRedis(t *testing.T, files ...string) {
	t.Helper()
	c.kubectl(t, "delete", "-f", strings.Join(files, ","), "-f", sample("redis"))
	c.kubectl(t, "wait", "--for=delete", "pods", "--all", "--timeout=60s")
	c.dapr(t, "uninstall", "-k", "--all", "--yes")
	c.nothingLeft(t)
}

func scaleDown(t *testing.T, c cluster) {
	c.kubectl(t, "scale", "deployment/counters", "deployment/shop", "--replicas=1")
	eventually.NoError(t, time.Minute, func() error {
		if pods := c.kubectl(t, "get", "pods", "-l", "app in (counters,shop)", "-o", "name"); len(strings.Fields(pods)) != 2 {
			return fmt.Errorf("the pods are:\n%s", pods)
		}
		return nil
	})
	c.kubectl(t, "scale", "deployment/counters", "deployment/shop", "--replicas=2")
	c.waitForHosts(t)
}

func evict(t *testing.T, c cluster) {
	for _, app := range []string{"counters", "shop"} {
		name, file := c.pods(t, "app="+app)[0].Metadata.Name, filepath.Join(t.TempDir(), "eviction.json")
		require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, `{"apiVersion":"policy/v1","kind":"Eviction","metadata":{"name":%q}}`, name), 0o600))
		c.kubectl(t, "create", "--raw", "/api/v1/namespaces/default/pods/"+name+"/eviction", "-f", file)
	}
	c.waitForHosts(t)
}

// onlyRunningFail returns a step in which two pods of each app exit with the requests that they have. The traffic
// sends the requests of a kind one after the other, so each pod has at most one.
func (tr *traffic) onlyRunningFail(do func(*testing.T, cluster)) func(*testing.T, cluster) {
	return func(t *testing.T, c cluster) {
		before := tr.streams(t, "")
		tr.step(do)(t, c)
		for kind, after := range tr.streams(t, "") {
			failures := after.Failures[len(before[kind].Failures):]
			require.LessOrEqual(t, len(failures), 2, "%s: %q", kind, failures)
			require.NotRegexp(t, "not listening|being stopped", strings.Join(failures, "\n"), kind)
		}
	}
}
