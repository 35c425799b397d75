package rig

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// Node is a program on which a test brings faults. It keeps its ports and its directory when it is started again.
type Node struct {
	Name string
	// URL is the base URL of a sidecar's API, or of a service's metrics.
	URL string
	// Address is the host:port of a sidecar's gRPC API, or of a server.
	Address string
	Process *Process
	// Start starts the program again after its end, and sets Process.
	Start func()
	// Cut stops the links from and to the node.
	Cut atomic.Bool
}

// Cluster is replicas of placement and the scheduler, as in Kubernetes.
type Cluster struct {
	T                      *testing.T
	Client                 *http.Client
	Placements, Schedulers []*Node
	schedulerLinks         []string
}

// NewCluster starts this many replicas of each service. It does not wait for them. Placement drops a silent sidecar
// after three seconds.
func NewCluster(t *testing.T, replicas int) *Cluster {
	t.Helper()
	c := &Cluster{T: t, Client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}}
	t.Cleanup(c.Client.CloseIdleConnections)
	var raft, etcd []string
	for i := range replicas {
		raft = append(raft, fmt.Sprintf("placement-%d=127.0.0.1:%s", i, servers.FreePort(t)))
		etcd = append(etcd, fmt.Sprintf("scheduler-%d=http://127.0.0.1:%s", i, servers.FreePort(t)))
	}
	for i := range replicas {
		placement := &Node{Name: fmt.Sprintf("placement-%d", i), Address: "127.0.0.1:" + servers.FreePort(t)}
		c.startService(placement, "placement", "--initial-cluster", strings.Join(raft, ","), "--keepalive-time", "1s", "--keepalive-timeout", "2s")
		c.Placements = append(c.Placements, placement)

		scheduler := &Node{Name: fmt.Sprintf("scheduler-%d", i), Address: "127.0.0.1:" + servers.FreePort(t)}
		link := c.Link(scheduler.Address, scheduler)
		c.startService(scheduler, "scheduler", "--override-broadcast-host-port", link, "--admin-port", "0",
			"--etcd-initial-cluster", strings.Join(etcd, ","), "--etcd-client-port", "0", "--etcd-data-dir", t.TempDir())
		c.Schedulers, c.schedulerLinks = append(c.Schedulers, scheduler), append(c.schedulerLinks, link)
	}
	return c
}

func (c *Cluster) startService(n *Node, role string, args ...string) {
	home, metrics := c.T.TempDir(), servers.FreePort(c.T)
	_, port, _ := strings.Cut(n.Address, ":")
	args = append([]string{
		role, "--id", n.Name, "--port", port, "--listen-address", "127.0.0.1", "--metrics-port", metrics, "--metrics-listen-address", "127.0.0.1",
		"--healthz-port", servers.FreePort(c.T), "--healthz-listen-address", "127.0.0.1",
	}, args...)
	n.URL = "http://127.0.0.1:" + metrics + "/metrics"
	n.Start = func() { n.Process = Spawn(c.T, home, "controlplane", args, nil) }
	n.Start()
}

// Join gives a node the ports of a sidecar, and returns the settings with which that sidecar uses the cluster.
func (c *Cluster) Join(sidecar *Node) Given {
	var placementLinks []string
	for _, placement := range c.Placements {
		placementLinks = append(placementLinks, c.Link(placement.Address, sidecar, placement))
	}
	httpPort, grpcPort := servers.FreePort(c.T), servers.FreePort(c.T)
	sidecar.URL, sidecar.Address = "http://127.0.0.1:"+httpPort, "127.0.0.1:"+grpcPort
	return Given{Env: []string{"DAPR_HOST_IP=127.0.0.1"}, Args: []string{
		"--dapr-http-port", httpPort, "--dapr-grpc-port", grpcPort, "--dapr-internal-grpc-port", servers.FreePort(c.T),
		"--placement-host-address", strings.Join(placementLinks, ","), "--scheduler-host-address", strings.Join(c.schedulerLinks, ","),
	}}
}

// Link returns an address that leads to another. While one of the nodes is cut off, nothing passes, not even the
// end of a connection. What was sent arrives afterwards.
func (c *Cluster) Link(address string, nodes ...*Node) string {
	ctx := c.T.Context()
	pass := func(to, from net.Conn) {
		defer to.Close()
		buffer := make([]byte, 16<<10)
		for {
			n, err := from.Read(buffer)
			for ctx.Err() == nil && slices.ContainsFunc(nodes, func(n *Node) bool { return n.Cut.Load() }) {
				time.Sleep(20 * time.Millisecond)
			}
			if _, lost := to.Write(buffer[:n]); err != nil || lost != nil {
				return
			}
		}
	}
	return servers.Relay(c.T, address, func(client, server net.Conn) {
		go pass(client, server)
		go pass(server, client)
	})
}

// PlacementLeader waits until placement has a leader.
func (c *Cluster) PlacementLeader() *Node {
	c.T.Helper()
	return c.leader(c.Placements, "dapr_placement_leader_status")
}

// SchedulerLeader waits until the scheduler has a leader.
func (c *Cluster) SchedulerLeader() *Node {
	c.T.Helper()
	return c.leader(c.Schedulers, "dapr_scheduler_leader")
}

// leader waits until one of the replicas has the metric with the value 1.
func (c *Cluster) leader(replicas []*Node, metric string) (leader *Node) {
	c.T.Helper()
	c.Await("there is a leader", func() bool {
		i := slices.IndexFunc(replicas, func(n *Node) bool {
			res, err := c.Client.Get(n.URL)
			if err != nil {
				return false
			}
			defer res.Body.Close()
			text, _ := io.ReadAll(res.Body)
			return strings.Contains(string(text), "\n"+metric+" 1\n")
		})
		leader = replicas[max(i, 0)]
		return i >= 0
	})
	return leader
}

// Await is more patient than eventually.True, because one wait can have several elections.
func (c *Cluster) Await(what string, condition func() bool) {
	c.T.Helper()
	eventually.Within(c.T, 4*Deadline, condition, "%s", what)
}

// ActorStore returns a component for the state of actors, with a driver such as "redis" and one setting.
func ActorStore(driver, setting, value string) string {
	return fmt.Sprintf("apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: store}\nspec:\n  type: state.%s\n  version: v1\n"+
		"  metadata: [{name: actorStateStore, value: 'true'}, {name: %s, value: %q}]\n", driver, setting, value)
}
