//go:build kubernetes

package kubernetes

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// firstNode has Kubernetes' own control plane, so it never leaves.
const firstNode = "kubeone"

// workers adds or removes workers, such as node2.
func (c cluster) workers(t *testing.T, command string, names ...string) {
	t.Helper()
	c.env = append([]string{"KONE_BIN=" + c.bin, "KONE_DIR=" + c.dir, "KONE_PORT=" + os.Getenv("KONE_PORT")}, c.env...)
	var group errgroup.Group
	for _, name := range names {
		group.Go(func() error {
			if out, err := c.run(t, filepath.Join("..", "cluster", "worker.sh"), command, strings.TrimPrefix(name, "node")); err != nil {
				return fmt.Errorf("%s %s: %w\n%s", command, name, err, out)
			}
			return nil
		})
	}
	require.NoError(t, group.Wait())
}

// forget deletes a removed worker and its pods from the API server, as a cloud does after a while.
func (c cluster) forget(t *testing.T, node string) {
	t.Helper()
	c.kubectl(t, "delete", "node", node)
	c.kubectl(t, "delete", "pods", "-A", "--field-selector=spec.nodeName="+node, "--force", "--grace-period=0", "--wait=false")
}

// leaderOnWorker returns the leader of the schedulers, which it moves away from the first node.
func (c cluster) leaderOnWorker(t *testing.T) pod {
	t.Helper()
	for range 10 {
		leader := c.leader(t, scheduler, c.reportsLead(t, "dapr_scheduler_leader"))
		if leader.Spec.NodeName != firstNode {
			return leader
		}
		c.kubectl(t, "delete", "pod", "-n", controlPlane, leader.Metadata.Name)
		c.kubectl(t, "wait", "-n", controlPlane, "--for=create", "pod/"+leader.Metadata.Name, "--timeout=2m")
		c.kubectl(t, "wait", "-n", controlPlane, "--for=condition=Ready", "pod/"+leader.Metadata.Name, "--timeout=2m")
	}
	require.FailNow(t, "the leader of the schedulers stays on the first node")
	return pod{}
}

// successor waits until another scheduler leads. It does not ask the old leader.
func (c cluster) successor(t *testing.T, old pod) {
	t.Helper()
	next := c.leader(t, scheduler, func(p pod) (bool, error) {
		if p.Metadata.Name == old.Metadata.Name {
			return false, nil
		}
		return c.reportsLead(t, "dapr_scheduler_leader")(p)
	})
	t.Logf("%s leads in place of %s", next.Metadata.Name, old.Metadata.Name)
}

// drain evicts a replica of every service and app, among them the leader of the schedulers, and deploys an app
// meanwhile. No other node may take the replicas, so the others must do the work until the node is back.
func (tr *traffic) drain(t *testing.T, c cluster) {
	leader := c.leaderOnWorker(t)
	node := leader.Spec.NodeName
	c.kubectl(t, "cordon", node)
	drained := c.start(t, filepath.Join(c.bin, "kubectl"), "drain", node, "--delete-emptydir-data", "--timeout=3m")
	drained.await(t, "evicting pod "+controlPlane+"/dapr-sidecar-injector")
	deployNewcomer(t, c)
	eventually.NoError(t, 3*time.Minute, func() error { return drained.says("node/" + node + " drained") })
	c.successor(t, leader)
	eventually.NoError(t, time.Minute, func() error {
		allowed := c.kubectl(t, "get", "poddisruptionbudgets", "-n", controlPlane, "-o", "jsonpath={.items[*].status.disruptionsAllowed}")
		if allowed != "0 0 0 0 0" {
			return fmt.Errorf("the budgets of the five services allow a second drain: %s", allowed)
		}
		return nil
	})
	tr.settle(t)

	c.kubectl(t, "uncordon", node)
	eventually.NoError(t, 2*time.Minute, func() error { return c.threeReady(t) })
	c.waitForHosts(t)
	c.leaders(t)
}

// deployNewcomer deploys an app, whose first pod must get a sidecar and a certificate, and deletes it.
func deployNewcomer(t *testing.T, c cluster) {
	c.kubectl(t, "apply", "-f", "testdata/newcomer.yaml")
	eventually.NoError(t, time.Minute, func() error {
		if len(c.pods(t, "app=newcomer")) != 1 {
			return fmt.Errorf("there is no pod of the new app yet")
		}
		return nil
	})
	first := c.pods(t, "app=newcomer")[0].Metadata.Name
	require.Equal(t, first, c.waitForPod(t, "app=newcomer", "2/2").Metadata.Name, "the first pod got a sidecar")
	require.Contains(t, c.kubectl(t, "logs", first, "-c", "daprd"), "spiffe://public/ns/default/newcomer", "the sidecar has a certificate")
	c.removeNewcomer(t)
}

// vanish removes the node with the leader of the schedulers. No connection is closed, and this cluster does not
// notice it: the addresses of the lost pods stay in all Services until the work has gone on.
func (tr *traffic) vanish(t *testing.T, c cluster) {
	leader := c.leaderOnWorker(t)
	c.workers(t, "remove", leader.Spec.NodeName)
	c.successor(t, leader)
	tr.settle(t)
	tr.reminders().waitForReminders(t)
	c.forget(t, leader.Spec.NodeName)
}
