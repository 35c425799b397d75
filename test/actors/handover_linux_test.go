package actors

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/test/helpers/flows"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// TestCutOffReplicasHandOver cuts one of four replicas off from the store, one from the scheduler, and one from the
// calls of its peers. All still reach placement.
func TestCutOffReplicasHandOver(t *testing.T) {
	tier.Second(t, "waits for a silent peer")
	t.Parallel()
	c := &partedCluster{Cluster: rig.NewCluster(t, 1), redis: servers.Redis(t)}
	const nothing, store, scheduler, peers = "nothing", "its state store", "the scheduler", "other replicas"
	whole := c.start(nothing)
	cut := map[string]*rig.Sidecar{store: c.start(store), scheduler: c.start(scheduler), peers: c.start(peers)}
	servedBy := func(hosts ...string) func() bool {
		return func() bool { return slices.Equal(c.hostsOfNewActors(whole, rig.Deadline), hosts) }
	}
	allServe := servedBy(store, nothing, peers, scheduler)
	c.Await("all replicas serve", allServe)

	c.fault.Cut.Store(true)
	began := time.Now()
	for lost, s := range cut {
		c.Await("the replica without "+lost+" is set aside", func() bool {
			// Callers that give up soon shorten the test. Otherwise the calls fail by their time limits.
			var calls sync.WaitGroup
			calls.Go(func() { c.call(cut[store], http.MethodGet, "any/state/key", time.Second) })
			calls.Go(func() { c.call(cut[scheduler], http.MethodGet, "any/reminders/name", time.Second) })
			calls.Go(func() { c.hostsOfNewActors(whole, time.Second) })
			calls.Wait()
			return slices.ContainsFunc(s.Lines("this sidecar hands its actors"), func(line string) bool {
				_, parts, _ := strings.Cut(line, "because it is cut off from")
				return strings.Contains(parts, lost)
			})
		})
	}
	c.Await("the whole replica serves all actors", servedBy(nothing))
	t.Logf("the actors have moved after %s", time.Since(began).Round(time.Millisecond))
	cut[store].WaitLog("this sidecar cannot reach its state store")
	c.Await("the health says why", func() bool {
		response, err := cut[store].Try(http.MethodGet, "/v1.0/healthz", "")
		return err == nil && response.Status == http.StatusInternalServerError && strings.Contains(response.Body, "cut off from its state store")
	})

	ctx, cancel := context.WithTimeout(t.Context(), 4*rig.Deadline)
	defer cancel()
	client := flows.Client{HTTP: c.Client, Sidecars: []string{whole.URL}}
	for i := range 3 {
		require.NoError(t, client.Run(ctx, "flow"+strconv.Itoa(i), flows.Plan{{FanOut: 4}, {Timer: time.Millisecond}}))
	}

	c.fault.Cut.Store(false)
	began = time.Now()
	for _, s := range cut {
		c.Await("the replica returns", func() bool { return len(s.Lines("takes its share of actors and workflows again")) > 0 })
	}
	c.Await("all replicas serve again", allServe)
	t.Logf("the actors have returned after %s", time.Since(began).Round(time.Millisecond))
	cut[store].WaitFor("/v1.0/healthz")
}

// partedCluster has replicas that each lose one part while fault is cut.
type partedCluster struct {
	*rig.Cluster
	redis  string
	fault  rig.Node
	actors int
}

// start starts a replica with a workflow worker. Its actors read their state, and respond with what the replica loses.
func (c *partedCluster) start(loses string) *rig.Sidecar {
	t, node, redis := c.T, new(rig.Node), c.redis
	g := c.Join(node)
	argument := func(flag string) *string { return &g.Args[slices.Index(g.Args, flag)+1] }
	g.Env = append(g.Env, "DAPR_SAME_USER_ONLY=false")
	g.Config = fmt.Sprintf("apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: c}\nspec:\n"+
		"  nameResolution: {component: sqlite, configuration: {connectionString: %q}}\n", filepath.Join(t.TempDir(), "names.db"))
	switch loses {
	case "its state store":
		redis = c.Link(redis, &c.fault)
	case "the scheduler": // the real one would name its own address, and so lead past the link
		*argument("--scheduler-host-address") = c.Link(emptyScheduler(t), &c.fault)
	case "other replicas": // with a name to listen on, the sidecar announces DAPR_HOST_IP
		port := *argument("--dapr-internal-grpc-port")
		g.Args = append(g.Args, "--dapr-internal-grpc-listen-address", "LOCALHOST")
		g.Env = append(g.Env, "DAPR_HOST_IP=127.0.0.2")
		passConnections(t, "127.0.0.2:"+port, c.Link("127.0.0.1:"+port, &c.fault))
	}
	g.Resources = rig.ActorStore("redis", "redisHost", redis)

	app := http.NewServeMux()
	app.HandleFunc("GET /dapr/config", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"entities":["Part"]}`) })
	app.HandleFunc("DELETE /actors/Part/{id}", func(http.ResponseWriter, *http.Request) {})
	app.HandleFunc("PUT /actors/Part/{id}/method/where", func(w http.ResponseWriter, r *http.Request) {
		response, err := rig.Request(c.Client, http.MethodGet, node.URL+"/v1.0/actors/Part/"+r.PathValue("id")+"/state/key", "")
		if err != nil || response.Status != http.StatusNoContent {
			w.WriteHeader(http.StatusInternalServerError)
		}
		fmt.Fprint(w, loses)
	})
	g.AppPort = rig.ServeApp(t, app)
	s := rig.StartSidecar(t, "parts", g)
	var worker sync.WaitGroup
	t.Cleanup(worker.Wait)
	worker.Go(func() { _ = flows.Work(t.Context(), node.Address, io.Discard) }) // without it, no workflow ends
	return s
}

// call returns the response of the API for actors, or "failed".
func (c *partedCluster) call(s *rig.Sidecar, method, path string, limit time.Duration) string {
	response, err := rig.Request(&http.Client{Transport: c.Client.Transport, Timeout: limit}, method, s.URL+"/v1.0/actors/Part/"+path, "")
	if err != nil || response.Status != http.StatusOK {
		return "failed"
	}
	return response.Body
}

// hostsOfNewActors calls some actors at once, and returns their different responses, sorted.
func (c *partedCluster) hostsOfNewActors(s *rig.Sidecar, limit time.Duration) []string {
	responses := make([]string, 16)
	var calls sync.WaitGroup
	for i := range responses {
		c.actors++
		path := strconv.Itoa(c.actors) + "/method/where"
		calls.Go(func() { responses[i] = c.call(s, http.MethodPut, path, limit) })
	}
	calls.Wait()
	slices.Sort(responses)
	return slices.Compact(responses)
}

// emptyScheduler returns the address of a server that refuses every call of the scheduler's protocol.
func emptyScheduler(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := grpc.NewServer()
	schedulerv1.RegisterSchedulerServer(server, schedulerv1.UnimplementedSchedulerServer{})
	go server.Serve(l)
	t.Cleanup(server.Stop)
	return l.Addr().String()
}

// passConnections is servers.Relay at a given address.
func passConnections(t *testing.T, from, to string) {
	t.Helper()
	l, err := net.Listen("tcp", from)
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	pass := func(to, from net.Conn) {
		io.Copy(to, from)
		to.Close()
	}
	go func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			server, err := net.Dial("tcp", to)
			if err != nil {
				client.Close()
				continue
			}
			go pass(client, server)
			go pass(server, client)
		}
	}()
}
