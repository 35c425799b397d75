//go:build kubernetes

package kubernetes

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

const scheduler = "dapr-scheduler-server"

// TestActors adds the scheduler to a control plane that has none, and then replaces
// schedulers, their volumes and the control plane under counters, a reminder and workflows.
// It leaves the cluster as it was.
func TestActors(t *testing.T) {
	c := startedCluster(t)
	c.loadRuntime(t)
	c.loadRedis(t)
	c.loadProbe(t)
	c.kubectl(t, "apply", "-f", sample("redis")) // it starts while the control plane does
	c.runSteps(t, []step{
		{name: "without a storage class the scheduler is left out", do: withoutStorage},
		{name: "an upgrade adds the scheduler", do: schedulerAdded},
	})
	defer c.kubectl(t, "uncordon", firstNode) // if a step fails
	c.kubectl(t, "rollout", "status", "deployment/redis", "--timeout=90s")
	c.kubectl(t, "apply", "-f", "testdata/counters.yaml")
	c.kubectl(t, "rollout", "status", "deployment/counters", "--timeout=120s")
	l := load{c, c.waitForPod(t, "app=load", "2/2").Metadata.Name}
	l.waitForCalls(t)
	l.clock(t, "start")
	c.runSteps(t, []step{
		{name: "the commands reach actors and reminders", do: actorCommands},
		{name: "the admin of one namespace uses the commands", do: namespaceAdmin, optional: true},
		{name: "the commands read and change state", do: stateCommands, optional: true},
		{name: "the commands replay a dead letter", do: topicCommands, optional: true},
		{name: "one scheduler becomes three, under workflows", do: l.reminded(underWorkflows(threeSchedulers))},
		{name: "the commands show the workflows", do: workflowCommands, optional: true},
		{name: "the dashboard shows the cluster", do: dashboard, optional: true},
		{name: "a delayed event starts a workflow, and its failure another", do: eventsAndWorkflows, optional: true},
		{name: "apps scale to zero and back", do: scaleToZero, optional: true},
		{name: "one volume is lost", do: l.reminded(oneVolumeLost)},
		{name: "two volumes are lost", do: l.reminded(twoVolumesLost)},
		{name: "a sync of plain manifests goes back to one scheduler", do: l.reminded(oneSchedulerAgain)},
		// No actor responds without placement, so calls may fail.
		{name: "the control plane is installed again", do: func(t *testing.T, c cluster) {
			jobsOutliveTheControlPlane(t, c)
			l.waitForReminders(t)
		}},
	})
	c.kubectl(t, "delete", "-f", "testdata/counters.yaml", "-f", sample("redis"))
	require.Contains(t, c.dapr(t, "uninstall", "-k", "--all", "--yes"), "Deleted all jobs and reminders")
	c.kubectl(t, "wait", "--for=delete", "pods", "--all", "--timeout=60s")
	c.nothingLeft(t)
}

func actorCommands(t *testing.T, c cluster) {
	require.Contains(t, c.dapr(t, "actor", "invoke", "-k", "-a", "counters", "counter", "clock", "get"), "Actor invoked successfully")
	require.Regexp(t, `counter +clock +counters +counters-`, c.dapr(t, "actor", "list", "-k", "-a", "counters"))
	require.Contains(t, c.dapr(t, "scheduler", "list", "-k"), "actor/counter/clock/tick")
}

// clock calls a method of the counter that has the reminder, and returns its count.
func (l load) clock(t *testing.T, method string) int {
	t.Helper()
	n, err := strconv.Atoi(l.c.kubectl(t, "exec", l.pod, "-c", "probe", "--", "/probe", "counter", "clock", method))
	require.NoError(t, err)
	return n
}

// reminded returns a step during which no counter may lose an increment, and after which the
// reminder must still fire.
func (l load) reminded(do func(*testing.T, cluster)) func(*testing.T, cluster) {
	return l.step(func(t *testing.T, c cluster) {
		do(t, c)
		l.waitForReminders(t)
	})
}

func (l load) waitForReminders(t *testing.T) {
	t.Helper()
	before := l.clock(t, "get")
	eventually.NoError(t, 90*time.Second, func() error {
		if now := l.clock(t, "get"); now < before+2 {
			return fmt.Errorf("the reminder has fired %d times, and %d times before", now, before)
		}
		return nil
	})
}

// underWorkflows returns a step before which workflows start, and after which they must end with
// the right results and whole histories.
func underWorkflows(do func(*testing.T, cluster)) func(*testing.T, cluster) {
	return func(t *testing.T, c cluster) {
		ids := c.kubectl(t, "exec", "deployment/counters", "-c", "probe", "--", "/probe", "start")
		do(t, c)
		c.kubectl(t, "exec", "deployment/counters", "-c", "probe", "--", "/probe", "finish", ids)
	}
}

func withoutStorage(t *testing.T, c cluster) {
	const isDefault = "storageclass.kubernetes.io/is-default-class="
	c.kubectl(t, "annotate", "--overwrite", "storageclass", "standard", isDefault+"false")
	defer c.kubectl(t, "annotate", "--overwrite", "storageclass", "standard", isDefault+"true")
	const warning = "it needs a volume, and the cluster has no default StorageClass (it has standard)"
	before, _, _ := strings.Cut(c.dapr(t, "init", "-k", "--wait", "--timeout", "120"), "Waiting for")
	require.Contains(t, before, warning)
	require.NotContains(t, c.services(t), scheduler)
	require.Contains(t, c.dapr(t, "upgrade", "-k"), warning)
	c.waitForFinding(t, "scheduler", "info", "has no scheduler, and the cluster has no default StorageClass")
}

func schedulerAdded(t *testing.T, c cluster) {
	upgraded := c.dapr(t, "upgrade", "-k", "--timeout", "120", "--set", "dapr_scheduler.scaler.enabled=true")
	require.NotContains(t, upgraded, "has no effect")
	require.Regexp(t, "Objects to create: .*StatefulSet "+scheduler, upgraded)
	running := c.kubectl(t, "get", "pods", "-n", controlPlane, "-l", "app=dapr-sidecar-injector", "--field-selector=status.phase=Running", "-o", "name")
	require.Len(t, strings.Fields(running), 1, "the old injector has ended, which would give a pod no scheduler")
	status(t, c)
	require.Contains(t, c.dapr(t, "logs", "-k", scheduler), scheduler+"-0: ")
}

func threeSchedulers(t *testing.T, c cluster) {
	c.dapr(t, "upgrade", "-k", "--timeout", "180", "--set", "dapr_scheduler.replicaCount=3")
	require.Len(t, c.replicas(t, scheduler), 3)
}

// loseVolumes replaces the volumes of some replicas with empty ones. On a cordoned node, none of them
// can come back before all have ended.
func loseVolumes(t *testing.T, c cluster, replicas ...string) {
	var pods, claims []string
	for _, n := range replicas {
		pods, claims = append(pods, "pod/"+scheduler+"-"+n), append(claims, "pvc/jobs-"+scheduler+"-"+n)
	}
	c.kubectl(t, "cordon", firstNode)
	c.kubectl(t, slices.Concat([]string{"delete", "-n", controlPlane}, claims, pods)...)
	c.kubectl(t, "uncordon", firstNode)
	for _, p := range pods {
		c.kubectl(t, "wait", "-n", controlPlane, "--for=create", p, "--timeout=90s")
		c.kubectl(t, "wait", "-n", controlPlane, "--for=jsonpath={.status.phase}=Running", p, "--timeout=90s")
	}
}

func oneVolumeLost(t *testing.T, c cluster) {
	loseVolumes(t, c, "0")
	c.kubectl(t, "wait", "-n", controlPlane, "--for=condition=Ready", "pod/"+scheduler+"-0", "--timeout=90s")
	require.Contains(t, c.daprFails(t, "scheduler", "recover", "-k"), "its cluster has a leader, and needs no recovery")
	require.NotContains(t, c.dapr(t, "status", "-k"), "data is new")
}

func twoVolumesLost(t *testing.T, c cluster) {
	loseVolumes(t, c, "0", "1")
	eventually.NoError(t, 2*time.Minute, func() error { // until the names of the new pods resolve
		out, err := c.run(t, c.cli, "scheduler", "recover", "-k", "--timeout", "120")
		if err != nil {
			require.Contains(t, out, "nothing was changed")
			return errors.New(out)
		}
		require.Contains(t, out, "with the jobs and reminders of "+scheduler+"-2")
		return nil
	})
	c.waitForFinding(t, "scheduler", "warning", "data is new although the installation is not")
	require.Contains(t, c.dapr(t, "status", "-k"), "data is new although the installation is not")
}

// oneSchedulerAgain is what a GitOps tool does after a revert: the chart cannot look at the cluster, and all three pods
// end at once.
func oneSchedulerAgain(t *testing.T, c cluster) {
	_, tag, _ := strings.Cut(c.kubectl(t, "get", "statefulset", scheduler, "-n", controlPlane, "-o", "jsonpath={..image}"), ":")
	manifest := c.helm(t, "template", "dapr", "../../embed/chart", "-n", controlPlane, "--set-string", "global.tag="+tag,
		"--show-only", "charts/dapr_scheduler/templates/statefulset.yaml")
	file := filepath.Join(t.TempDir(), "scheduler.yaml")
	require.NoError(t, os.WriteFile(file, []byte(manifest), 0o600))
	c.kubectl(t, "apply", "--server-side", "--force-conflicts", "-f", file)
	c.kubectl(t, "wait", "-n", controlPlane, "--for=delete", "pod/"+scheduler+"-1", "pod/"+scheduler+"-2", "--timeout=180s")
	c.kubectl(t, "rollout", "status", "statefulset/"+scheduler, "-n", controlPlane, "--timeout=180s")
}

// The volumes of the members that have left are still there, so the scheduler also grows again on these.
func jobsOutliveTheControlPlane(t *testing.T, c cluster) {
	require.Contains(t, c.dapr(t, "uninstall", "-k"), "Jobs and reminders stay for the next installation")
	require.Contains(t, c.dapr(t, "init", "-k", "--wait", "--timeout", "120"), "The scheduler keeps its three pods")
}
