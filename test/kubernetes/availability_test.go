//go:build kubernetes

package kubernetes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// TestHighAvailability runs on three nodes. Under traffic, it upgrades from the previous release, restarts the apps, kills and
// drains replicas of every service, replaces certificates, loses a node and removes the control plane. Nothing that
// was acknowledged may be lost. It leaves the cluster as it was.
func TestHighAvailability(t *testing.T) {
	c := startedCluster(t)
	tr := &traffic{c: c}
	c.runSteps(t, []step{
		{name: "two workers join", do: threeNodes},
		{name: "the previous release is installed", do: installPrevious},
		{name: "the traffic starts", do: tr.start},
		{name: "the control plane is upgraded", do: tr.step(upgradeControlPlane, calls)},
		{name: "the sidecars are upgraded, under workflows", do: underWorkflows(tr.upgradeSidecars)},
		{name: "apps that drain are replaced", do: tr.rollOut},
		{name: "a node is drained, under workflows", do: secondTier(tr.step(underWorkflows(tr.drain), everything...))},
		{name: "a process of each is killed", do: secondTier(tr.step(crash, calls))},
		{name: "the root certificate is replaced, and a pod without its sidecar", do: secondTier(tr.step(replacedRoot, calls))},
		{name: "a node vanishes", do: secondTier(tr.step(tr.vanish))},
		{name: "the control plane is removed", do: tr.uninstall},
		{name: "the apps and the workers leave", do: oneNode},
	})
}

// secondTier leaves a step to "make test-all", so that .ci/run has only the upgrade and the rolling update.
func secondTier(do func(*testing.T, cluster)) func(*testing.T, cluster) {
	return func(t *testing.T, c cluster) {
		tier.Second(t, "injects a fault into a cluster")
		do(t, c)
	}
}

func threeNodes(t *testing.T, c cluster) {
	c.loadRuntime(t)
	c.loadRedis(t)
	c.loadProbe(t)
	c.kubectl(t, "apply", "-f", sample("redis"))
	previous := c.previousImage(t)
	c.load(t, previous)
	// New workers import the archives in this directory.
	directory := filepath.Join(c.dir, "images")
	require.NoError(t, os.Symlink(previous, filepath.Join(directory, "previous.tar")))
	defer os.Remove(filepath.Join(directory, "previous.tar"))
	export := []string{"images", "export", filepath.Join(directory, "today.tar"), "localhost/probe:1"}
	today := c.runtimeImage(t)
	for name := range strings.FieldsSeq(c.images(t)) {
		if strings.HasPrefix(name, today) { // a build from source has two tags
			export = append(export, name)
		}
	}
	c.ctr(t, export...)
	c.kubectl(t, "rollout", "status", "deployment/redis", "--timeout=90s") // while it can run only on the first node
	c.workers(t, "add", "node2", "node3")
}

func installPrevious(t *testing.T, c cluster) {
	c.previous(t).dapr(t, "init", "-k", "-n", controlPlane, "--wait", "--timeout", "240", "--enable-ha",
		"--set", "global.ha.podAntiAffinityPolicy=required,global.ha.topologyKey=kubernetes.io/hostname",
		// Certificates are renewed every few seconds, so that all steps happen during renewals.
		"--set", "global.mtls.workloadCertTTL=40s", "--set", "dapr_operator.watchInterval=2s")
	eventually.NoError(t, time.Minute, func() error { return c.threeReady(t) })
	c.waitForInjector(t)
}

func (tr *traffic) start(t *testing.T, c cluster) {
	c.kubectl(t, "apply", "-f", "testdata/hosts.yaml", "-f", "testdata/traffic.yaml")
	c.startProbe(t) // it hosts actors, and knows only the current root certificate
	c.waitForHosts(t)
	tr.await(t)
	tr.reminders().clock(t, "start")
	eventually.NoError(t, time.Minute, func() error { return c.placed(t, 0) })
}

// uninstall ends actors and jobs, but no call may fail.
func (tr *traffic) uninstall(t *testing.T, c cluster) {
	before := tr.streams(t, "?reset")
	c.dapr(t, "uninstall", "-k", "--all", "--yes")
	tr.compare(t, before, tr.settle(t, calls), calls)
	c.nothingLeft(t)
}

func oneNode(t *testing.T, c cluster) {
	c.kubectl(t, "delete", "deployment/counters", "deployment/shop")
	c.kubectl(t, "delete", "-f", "testdata/traffic.yaml", "-f", sample("redis"))
	workers := strings.Fields(c.kubectl(t, "get", "nodes", "-l", "kubernetes.io/hostname!="+firstNode, "-o", "jsonpath={.items[*].metadata.name}"))
	c.workers(t, "remove", workers...)
	for _, worker := range workers {
		c.forget(t, worker)
	}
	c.endProbe(t)
	c.kubectl(t, "wait", "--for=delete", "pods", "--all", "--timeout=60s")
	c.removeImages(t, "/dapr:"+previousVersion)
}

// threeReady returns an error unless every service has three ready pods, and the backup has its one.
func (c cluster) threeReady(t *testing.T) error {
	t.Helper()
	const ready = `jsonpath={range .items[*]}{.metadata.name} {.status.readyReplicas}{"\n"}{end}`
	out := c.kubectl(t, "get", "deployments,statefulsets", "-n", controlPlane, "-o", ready)
	for line := range strings.Lines(out) {
		name, n, _ := strings.Cut(strings.TrimSpace(line), " ")
		want := "3"
		if name == schedulerBackup {
			want = "1"
		}
		if n != want {
			return fmt.Errorf("not ready: %s", out)
		}
	}
	return nil
}

// leaders returns one pod of each service: the leader if the service has one.
func (c cluster) leaders(t *testing.T) map[string]pod {
	t.Helper()
	chosen := make(map[string]pod)
	for _, service := range []string{"dapr-sentry", "dapr-sidecar-injector"} {
		chosen[service] = c.replicas(t, service)[0]
	}
	chosen["dapr-operator"] = c.leader(t, "dapr-operator", func(p pod) (bool, error) {
		return p.Metadata.Name == c.kubectl(t, "get", "lease", "operator.dapr.io", "-n", controlPlane, "-o", "jsonpath={.spec.holderIdentity}"), nil
	})
	chosen["dapr-placement-server"] = c.leader(t, "dapr-placement-server", c.reportsLead(t, "dapr_placement_leader_status"))
	chosen[scheduler] = c.leader(t, scheduler, c.reportsLead(t, "dapr_scheduler_leader"))
	return chosen
}

// reportsLead returns a function that tells whether a gauge of a pod is 1.
func (c cluster) reportsLead(t *testing.T, gauge string) func(pod) (bool, error) {
	t.Helper()
	return func(p pod) (bool, error) {
		metrics, err := c.get(t, "http://"+p.Status.PodIP+":9090/metrics")
		return strings.Contains(metrics, "\n"+gauge+" 1\n"), err
	}
}

// leader waits until exactly one pod of a service leads.
func (c cluster) leader(t *testing.T, service string, leads func(pod) (bool, error)) pod {
	t.Helper()
	var leading []pod
	eventually.NoError(t, time.Minute, func() error {
		leading = nil
		for _, p := range c.replicas(t, service) {
			is, err := leads(p)
			if err != nil {
				return err
			}
			if is {
				leading = append(leading, p)
			}
		}
		if len(leading) != 1 {
			return fmt.Errorf("%d pods of %s lead", len(leading), service)
		}
		return nil
	})
	return leading[0]
}

func (c cluster) replicas(t *testing.T, service string) []pod {
	t.Helper()
	return c.podsIn(t, controlPlane, "app="+service)
}

// crash kills processes with SIGKILL.
func crash(t *testing.T, c cluster) {
	killed, tables := c.leaders(t), c.tables(t)
	for service, p := range killed {
		pids := c.processes(t, p)
		require.Len(t, pids, 1, "%s: %v", p.Metadata.Name, pids)
		for pid := range pids {
			require.NoError(t, syscall.Kill(pid, syscall.SIGKILL))
		}
		t.Logf("killed the process of %s: %s", service, p.Metadata.Name)
	}
	for service, before := range killed {
		eventually.NoError(t, time.Minute, func() error {
			for _, p := range c.replicas(t, service) {
				if p.Metadata.Name == before.Metadata.Name && p.Status.ContainerStatuses[0].RestartCount > before.Status.ContainerStatuses[0].RestartCount {
					return nil
				}
			}
			return fmt.Errorf("%s was not restarted", before.Metadata.Name)
		})
	}
	eventually.NoError(t, 60*time.Second, func() error { return c.threeReady(t) })
	c.leaders(t)
	eventually.NoError(t, time.Minute, func() error { return c.placed(t, tables) })
}

// replacedRoot replaces the root certificate. Sidecars take the new one at different
// times, and must trust each other meanwhile.
func replacedRoot(t *testing.T, c cluster) {
	callee, caller := c.pods(t, "app=shop")[0], c.waitForPod(t, "app=traffic", "2/2")
	sidecar := callee.Status.PodIP + ":50002"
	old := c.probe(t, "issuer", sidecar)
	roots := func() int {
		anchors := c.kubectl(t, "get", "configmap", "dapr-trust-bundle", "-n", controlPlane, "-o", `jsonpath={.data.ca\.crt}`)
		return strings.Count(anchors, "BEGIN CERTIFICATE")
	}
	before := roots() // an upgrade may have added one
	c.dapr(t, "mtls", "renew-certificate", "-k", "--valid-until", "100")
	require.Equal(t, before+1, roots(), "the old roots and the new one")
	watchdogRestarts(t, c) // in the time until the sidecars renew their certificates
	for _, address := range []string{sidecar, caller.Status.PodIP + ":50002"} {
		eventually.NoError(t, time.Minute, func() error {
			if c.probe(t, "issuer", address) == old {
				return fmt.Errorf("the certificate of %s is still that of the old issuer", address)
			}
			return nil
		})
	}
	require.Equal(t, "status 200\n", c.probe(t, "call", "itself", "probe", "GET order", "shop@"+sidecar), "a client that knows only the old root trusts the new certificates")
}

// watchdogRestarts deploys an app while there is no injector. The operator must replace
// its pod later.
func watchdogRestarts(t *testing.T, c cluster) {
	c.kubectl(t, "scale", "deployment/dapr-sidecar-injector", "-n", controlPlane, "--replicas=0")
	// A terminating injector still responds.
	eventually.NoError(t, time.Minute, func() error {
		if left := c.kubectl(t, "get", "pods", "-n", controlPlane, "-l", "app=dapr-sidecar-injector", "-o", "name"); left != "" {
			return fmt.Errorf("there still is %s", left)
		}
		return nil
	})
	c.kubectl(t, "apply", "-f", "testdata/newcomer.yaml")
	bare := c.waitForPod(t, "app=newcomer", "1/1")
	c.kubectl(t, "scale", "deployment/dapr-sidecar-injector", "-n", controlPlane, "--replicas=3")
	whole := c.waitForPod(t, "app=newcomer", "2/2")
	require.NotEqual(t, bare.Metadata.Name, whole.Metadata.Name)
	c.kubectl(t, "delete", "-f", "testdata/newcomer.yaml")
}
