package actors

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hyperdapr/dapr/test/rig"
	"github.com/hyperdapr/dapr/test/servers"
)

// chaosNode is a sidecar or a replica of a service. It keeps its ports and its folder when it is started again.
type chaosNode struct {
	name string
	// url is that of a sidecar's API, or of a service's metrics.
	url     string
	process *rig.Process
	start   func()
	// cut stops the links from and to the node.
	cut atomic.Bool
	app *chaosApp // of a sidecar
}

// chaosStore is a state store.
type chaosStore struct {
	name, sidecar string
	// setting is the metadata that gets the result of start.
	setting string
	start   func(testing.TB) string
	// locks means that a host that stops within a transaction holds up the other hosts.
	locks bool
}

// chaosCluster has three of each.
type chaosCluster struct {
	t                             *testing.T
	store                         chaosStore
	client                        *http.Client
	history                       chaosHistory
	hosts, placements, schedulers []*chaosNode
}

func newChaosCluster(t *testing.T, store chaosStore) *chaosCluster {
	t.Helper()
	c := &chaosCluster{t: t, store: store, client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 32}}}
	t.Cleanup(c.client.CloseIdleConnections)
	var raft, etcd, placementPorts, schedulerLinks []string
	for i := range 3 {
		raft = append(raft, fmt.Sprintf("placement-%d=127.0.0.1:%s", i, servers.FreePort(t)))
		etcd = append(etcd, fmt.Sprintf("scheduler-%d=http://127.0.0.1:%s", i, servers.FreePort(t)))
	}
	for i := range 3 {
		placement, port := &chaosNode{name: fmt.Sprintf("placement-%d", i)}, servers.FreePort(t)
		c.startService(placement, "placement", "--port", port, "--initial-cluster", strings.Join(raft, ","), "--keepalive-time", "1s", "--keepalive-timeout", "2s")
		c.placements, placementPorts = append(c.placements, placement), append(placementPorts, port)

		scheduler, port := &chaosNode{name: fmt.Sprintf("scheduler-%d", i)}, servers.FreePort(t)
		link := c.link(port, scheduler)
		c.startService(scheduler, "scheduler", "--port", port, "--override-broadcast-host-port", link, "--admin-port", "0",
			"--etcd-initial-cluster", strings.Join(etcd, ","), "--etcd-client-port", "0", "--etcd-data-dir", t.TempDir())
		c.schedulers, schedulerLinks = append(c.schedulers, scheduler), append(schedulerLinks, link)
	}
	home, database := t.TempDir(), store.start(t)
	for i := range 3 {
		host := &chaosNode{name: fmt.Sprintf("host-%d", i)}
		var placementLinks []string
		for j, placement := range c.placements {
			placementLinks = append(placementLinks, c.link(placementPorts[j], host, placement))
		}
		linked := regexp.MustCompile(`127\.0\.0\.1:\d+`).ReplaceAllStringFunc(database, func(address string) string {
			return c.link(strings.TrimPrefix(address, "127.0.0.1:"), host)
		})
		component := fmt.Sprintf("apiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: store}\nspec:\n  type: state.%s\n  version: v1\n"+
			"  metadata: [{name: actorStateStore, value: 'true'}, {name: %s, value: %q}]\n", store.name, store.setting, linked)
		port, internal := servers.FreePort(t), servers.FreePort(t)
		host.url = "http://127.0.0.1:" + port
		host.start = func() { // the app begins anew with its sidecar
			host.app = &chaosApp{host: host.name, sidecar: host.url, client: c.client, history: &c.history}
			host.process = rig.StartSidecar(t, home, "counters", rig.Given{
				AppPort: rig.ServeApp(t, host.app.handler()), Resources: component, Program: store.sidecar, Env: []string{"DAPR_HOST_IP=127.0.0.1"},
				Args: []string{
					"--dapr-http-port", port, "--dapr-internal-grpc-port", internal,
					"--placement-host-address", strings.Join(placementLinks, ","), "--scheduler-host-address", strings.Join(schedulerLinks, ","),
				},
			}).Process
		}
		host.start()
		c.hosts = append(c.hosts, host)
	}
	return c
}

func (c *chaosCluster) startService(n *chaosNode, role string, args ...string) {
	home, metrics := c.t.TempDir(), servers.FreePort(c.t)
	args = append([]string{
		role, "--id", n.name, "--listen-address", "127.0.0.1", "--metrics-port", metrics, "--metrics-listen-address", "127.0.0.1",
		"--healthz-port", servers.FreePort(c.t), "--healthz-listen-address", "127.0.0.1",
	}, args...)
	n.url = "http://127.0.0.1:" + metrics + "/metrics"
	n.start = func() { n.process = rig.Spawn(c.t, home, "controlplane", args, nil) }
	n.start()
}

// link returns an address that leads to the port. While one of the nodes is cut off, nothing passes, not even the
// end of a connection. What was sent arrives afterwards.
func (c *chaosCluster) link(port string, nodes ...*chaosNode) string {
	ctx := c.t.Context()
	pass := func(to, from net.Conn) {
		defer to.Close()
		buffer := make([]byte, 16<<10)
		for {
			n, err := from.Read(buffer)
			for ctx.Err() == nil && slices.ContainsFunc(nodes, func(n *chaosNode) bool { return n.cut.Load() }) {
				time.Sleep(20 * time.Millisecond)
			}
			if _, lost := to.Write(buffer[:n]); err != nil || lost != nil {
				return
			}
		}
	}
	return servers.Relay(c.t, "127.0.0.1:"+port, func(client, server net.Conn) {
		go pass(client, server)
		go pass(server, client)
	})
}

// leader waits until one of the replicas has the metric with the value 1.
func (c *chaosCluster) leader(replicas []*chaosNode, metric string) (leader *chaosNode) {
	c.t.Helper()
	c.await("there is a leader", func() bool {
		i := slices.IndexFunc(replicas, func(n *chaosNode) bool {
			res, err := c.client.Get(n.url)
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

// await is more patient than eventually.True, because one wait can have several elections.
func (c *chaosCluster) await(what string, condition func() bool) {
	c.t.Helper()
	for start := time.Now(); !condition(); time.Sleep(50 * time.Millisecond) {
		if time.Since(start) > 4*rig.Deadline {
			c.t.Fatalf("not true after %s: %s", 4*rig.Deadline, what)
		}
	}
}
