package placement

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"
	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/controlplane/service"
	"github.com/hyperdapr/dapr/pkg/controlplane/service/servicetest"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const patience = time.Minute

// roleVariable turns the test program into the placement service, so that tests can kill replicas.
const roleVariable = "PLACEMENT_TEST_IS_PLACEMENT"

func TestMain(m *testing.M) {
	if os.Getenv(roleVariable) == "" {
		os.Exit(m.Run())
	}
	os.Exit(service.ExitCode(Main(context.Background(), os.Args[1:], os.LookupEnv, os.Stdout, os.Stderr)))
}

// replica is a process of the placement service.
type replica struct {
	id                     string
	port, healthz, metrics int
	args                   []string
	env                    []string

	cmd  *exec.Cmd
	done chan error

	mu  sync.Mutex
	log strings.Builder
}

// cluster returns n replicas that have not been started.
func cluster(t *testing.T, n int, args ...string) []*replica {
	t.Helper()
	var replicas []*replica
	var peers []string
	for i := range n {
		r := &replica{id: fmt.Sprint("dapr-placement-", i), port: servers.FreePortNumber(t), healthz: servers.FreePortNumber(t), metrics: servers.FreePortNumber(t)}
		replicas = append(replicas, r)
		peers = append(peers, fmt.Sprintf("%s=127.0.0.1:%d", r.id, servers.FreePortNumber(t)))
	}
	if n > 1 {
		// A new leader sends no tables for the sum of these times, and must stay the leader for so long.
		args = append([]string{"--keepalive-time=1s", "--keepalive-timeout=1s"}, args...)
	}
	for _, r := range replicas {
		r.args = append([]string{
			"--id=" + r.id, "--initial-cluster=" + strings.Join(peers, ","), "--log-level=debug", "--metadata-enabled",
			"--listen-address=127.0.0.1", "--healthz-listen-address=127.0.0.1", "--metrics-listen-address=127.0.0.1",
			fmt.Sprintf("--port=%d", r.port), fmt.Sprintf("--healthz-port=%d", r.healthz), fmt.Sprintf("--metrics-port=%d", r.metrics),
		}, args...)
	}
	return replicas
}

func (r *replica) start(t *testing.T) {
	t.Helper()
	r.cmd = exec.Command(os.Args[0], r.args...)
	r.cmd.Env = append(append(os.Environ(), roleVariable+"=1"), r.env...)
	out, err := r.cmd.StdoutPipe()
	require.NoError(t, err)
	r.cmd.Stderr = r.cmd.Stdout
	require.NoError(t, r.cmd.Start())
	cmd, done := r.cmd, make(chan error, 1)
	r.done = done
	go func() {
		for lines := bufio.NewScanner(out); lines.Scan(); {
			r.mu.Lock()
			r.log.WriteString(lines.Text() + "\n")
			r.mu.Unlock()
		}
		done <- cmd.Wait()
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		if t.Failed() {
			t.Logf("%s:\n%s", r.id, r.text())
		}
	})
}

// peerAddress is the replica's address in --initial-cluster.
func (r *replica) peerAddress() string {
	_, after, _ := strings.Cut(r.args[1], r.id+"=")
	address, _, _ := strings.Cut(after, ",")
	return address
}

func (r *replica) text() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.log.String()
}

// stop ends the process with a signal and waits for it.
func (r *replica) stop(t *testing.T) {
	t.Helper()
	require.NoError(t, r.cmd.Process.Signal(os.Interrupt))
	select {
	case err := <-r.done:
		require.NoError(t, err)
	case <-time.After(patience):
		t.Fatal(r.id + " does not end")
	}
}

func (r *replica) kill(t *testing.T) {
	t.Helper()
	require.NoError(t, r.cmd.Process.Kill())
	<-r.done
}

func get(port int, path string) string {
	resp, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d%s", port, path)) //nolint:noctx // a test
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	return fmt.Sprint(resp.StatusCode, " ", strings.TrimSpace(string(text)))
}

func (r *replica) ready(t *testing.T) {
	t.Helper()
	eventually.True(t, func() bool { return get(r.healthz, "/healthz") == "200 ok" }, "%s is ready", r.id)
}

// waitForMembership waits until r says that the other replica is a member of the group, or is not.
func (r *replica) waitForMembership(t *testing.T, other *replica, member bool) {
	t.Helper()
	layer := &peerLayer{dial: new(net.Dialer).DialContext}
	eventually.True(t, func() bool {
		a, err := sendProbe(layer, raft.ServerAddress(r.peerAddress()), probe{raft.ServerID(other.id)})
		return err == nil && a == probeResponse{Group: true, Member: member}
	}, "%s says that %s is a member: %t", r.id, other.id, member)
}

func (r *replica) leads() bool {
	text := get(r.metrics, "/metrics")
	return strings.Contains(text, "dapr_placement_leader_status 1") && strings.Contains(text, "dapr_placement_raft_leader_status 1")
}

// leader waits until exactly one replica leads.
func leader(t *testing.T, replicas []*replica) *replica {
	t.Helper()
	var found *replica
	eventually.True(t, func() bool {
		var all []*replica
		for _, r := range replicas {
			if r.leads() {
				all = append(all, r)
			}
		}
		if len(all) == 1 {
			found = all[0]
		}
		return found != nil
	}, "one replica leads")
	return found
}

// client is a sidecar that keeps a stream to the leader.
type client struct {
	host  *placementv1.Host
	conns []*grpc.ClientConn

	mu     sync.Mutex
	tables *placementv1.PlacementTables // of the stream that there is; nil without
	server int                          // the index in conns of the stream that there is
	errors []error
}

func connect(t *testing.T, creds credentials.TransportCredentials, h *placementv1.Host, replicas ...*replica) *client {
	t.Helper()
	c := &client{host: h}
	for _, r := range replicas {
		conn, err := grpc.NewClient(fmt.Sprintf("passthrough:///127.0.0.1:%d", r.port), grpc.WithTransportCredentials(creds),
			grpc.WithConnectParams(grpc.ConnectParams{
				Backoff: backoff.Config{BaseDelay: 100 * time.Millisecond, MaxDelay: 100 * time.Millisecond, Multiplier: 1}, MinConnectTimeout: patience,
			}))
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		c.conns = append(c.conns, conn)
	}
	return c
}

// run tries one replica after the other.
func (c *client) run(ctx context.Context) {
	for i := 0; ctx.Err() == nil; i++ {
		err := c.stream(ctx, c.conns[i%len(c.conns)])
		c.mu.Lock()
		c.tables = nil
		c.errors = append(c.errors, err)
		c.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
}

func (c *client) stream(ctx context.Context, conn *grpc.ClientConn) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := placementv1.NewPlacementClient(conn).ReportDaprStatus(ctx)
	if err != nil {
		return err
	}
	if err := stream.Send(c.host); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	for {
		order, err := stream.Recv()
		if err != nil {
			return err
		}
		if order.GetOperation() == "update" {
			c.mu.Lock()
			c.tables, c.server = order.GetTables(), slices.Index(c.conns, conn)
			c.mu.Unlock()
		}
		ack := &placementv1.Host{
			Operation: placementv1.HostOperation(placementv1.HostOperation_value[strings.ToUpper(order.GetOperation())]), Version: &order.Version,
		}
		if err := stream.Send(ack); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
	}
}

func (c *client) hosts(actorType string) []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Sorted(maps.Keys(c.tables.GetEntries()[actorType].GetLoadMap()))
}

// ends returns the errors with which streams have ended.
func (c *client) ends() []error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.errors)
}

func (c *client) waitFor(t *testing.T, actorType string, hosts ...string) {
	t.Helper()
	eventually.True(t, func() bool { return slices.Equal(c.hosts(actorType), hosts) }, "%s knows %v", c.host.GetId(), hosts)
}

// waitForEnd waits until a stream has ended with an error that contains the text.
func (c *client) waitForEnd(t *testing.T, text string) {
	t.Helper()
	eventually.True(t, func() bool {
		return slices.ContainsFunc(c.ends(), func(err error) bool { return strings.Contains(err.Error(), text) })
	}, "a stream ends with %s", text)
}

// source returns the index of the replica that has sent exactly these hosts of Cart, or -1.
func (c *client) source(hosts ...string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Equal(slices.Sorted(maps.Keys(c.tables.GetEntries()["Cart"].GetLoadMap())), hosts) {
		return -1
	}
	return c.server
}

// start runs the client until the test ends.
func (c *client) start(t *testing.T) *client {
	t.Helper()
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { c.run(t.Context()) })
	return c
}

// sidecars connects two sidecars in one namespace, and one in another.
func sidecars(t *testing.T, replicas []*replica) (a, b, other *client) {
	t.Helper()
	start := func(h *placementv1.Host) *client {
		return connect(t, insecure.NewCredentials(), h, replicas...).start(t)
	}
	return start(newHost("shop", "a", "Cart")), start(newHost("shop", "b", "Cart", "User")), start(newHost("office", "c", "Cart"))
}

func TestOneReplica(t *testing.T) {
	replicas := cluster(t, 1, "--keepalive-time=10s", "--keepalive-timeout=10s", "--disseminate-timeout=1m")
	r := replicas[0]
	r.start(t)
	r.ready(t)
	a, b, other := sidecars(t, replicas)
	a.waitFor(t, "Cart", "a:50002", "b:50002")
	b.waitFor(t, "Cart", "a:50002", "b:50002")
	a.waitFor(t, "User", "b:50002")
	other.waitFor(t, "Cart", "c:50002")
	require.Contains(t, get(r.healthz, "/placement/state"), `"office"`)
	text := get(r.metrics, "/metrics")
	require.Contains(t, text, `dapr_placement_runtimes_total{host_namespace="shop"} 2`)
	require.Contains(t, text, `dapr_placement_actor_runtimes_total{host_namespace="office"} 1`)

	guest, leave := context.WithCancel(t.Context())
	c := connect(t, insecure.NewCredentials(), newHost("shop", "guest"), replicas...)
	left := make(chan error, 1)
	go func() { left <- c.stream(guest, c.conns[0]) }()
	c.waitFor(t, "Cart", "a:50002", "b:50002")
	leave()
	require.Error(t, <-left)
	eventually.True(t, func() bool {
		return strings.Contains(get(r.metrics, "/metrics"), `dapr_placement_runtimes_total{host_namespace="shop"} 2`)
	}, "the guest is forgotten")

	r.stop(t)
	require.Contains(t, r.text(), "Dapr placement stopped")
	a.waitForEnd(t, "shutting down") // not with the connection, after the time for running calls
}

// TestMissingAcknowledgement shows, on a simulated clock, that the other streams stay.
func TestSilentStreamIsEnded(t *testing.T) {
	replicas := cluster(t, 1, "--disseminate-timeout=300ms")
	replicas[0].start(t)
	replicas[0].ready(t)

	mute := connect(t, insecure.NewCredentials(), newHost("shop", "mute", "Cart"), replicas...)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	stream, err := placementv1.NewPlacementClient(mute.conns[0]).ReportDaprStatus(ctx)
	require.NoError(t, err)
	require.NoError(t, stream.Send(mute.host))
	order, err := stream.Recv()
	if err == nil { // on a busy machine, the time can be over before the order is sent
		require.Equal(t, "lock", order.GetOperation())
		_, err = stream.Recv()
	}
	require.Equal(t, codes.DeadlineExceeded, status.Code(err))
	require.ErrorContains(t, err, "dissemination timeout after 300ms for version 1")

	a, _, _ := sidecars(t, replicas)
	a.waitFor(t, "Cart", "a:50002", "b:50002")
}

// On a busy machine, the replicas can elect another leader at any time. So no step relies on who leads.
func TestThreeReplicasSurviveTheLossOfAnyOne(t *testing.T) {
	for _, c := range []struct {
		name string
		lose func(*replica, *testing.T)
		args func(*testing.T) []string
	}{
		{"killed", (*replica).kill, func(*testing.T) []string { return nil }},
		{"asked to end", (*replica).stop, func(t *testing.T) []string {
			t.Helper()
			// Each replica has its own directory.
			return []string{"--inmem-store-enabled=false", "--raft-logstore-path=" + t.TempDir() + "/ID"}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel() // most of the time, a new leader waits for old leases
			replicas := cluster(t, 3, c.args(t)...)
			for _, r := range replicas {
				for i := range r.args {
					r.args[i] = strings.Replace(r.args[i], "/ID", "/"+r.id, 1)
				}
				r.start(t)
			}
			for _, r := range replicas {
				r.ready(t)
			}
			a, b, other := sidecars(t, replicas)
			// serving waits until all sidecars have their tables from one replica, which is not the lost one.
			serving := func(lost int) (i int) {
				t.Helper()
				eventually.True(t, func() bool {
					i = a.source("a:50002", "b:50002")
					return i >= 0 && i != lost && b.source("a:50002", "b:50002") == i && other.source("c:50002") == i
				}, "one replica serves all sidecars")
				return i
			}
			l := serving(-1)
			for range 2 {
				lost := replicas[l]
				c.lose(lost, t)
				l = serving(l)
				lost.start(t)
				lost.ready(t)
				lost.waitForMembership(t, lost, true) // it has the log again
			}

			// Sidecars do not notice the loss of a follower. A stall of the machine can cost the leader its
			// majority, which ends the streams too. So there are more attempts; a fault would spoil them all.
			ends := func() int { return len(a.ends()) + len(b.ends()) + len(other.ends()) }
			for attempt := 1; ; attempt++ {
				leading, follower := replicas[l], replicas[(l+1)%3]
				before, logged := ends(), len(leading.text())
				c.lose(follower, t)
				eventually.True(t, func() bool {
					return ends() > before || !leading.leads() || strings.Contains(leading.text()[logged:], "failed to contact")
				}, "the leader has missed the follower for as long as its lease lasts")
				if get(leading.healthz, "/healthz") == "200 ok" && leading.leads() && ends() == before {
					break
				}
				require.Less(t, attempt, 10, "streams end whenever a follower is lost: %v", a.ends())
				follower.start(t)
				follower.ready(t)
				follower.waitForMembership(t, follower, true)
				l = serving(-1)
			}
			last := replicas[(l+2)%3]

			// Without a majority there is no leader, and no replica is ready.
			c.lose(replicas[l], t)
			eventually.True(t, func() bool {
				return strings.HasPrefix(get(last.healthz, "/healthz"), "500 not ready: leader: no leader is elected") && !last.leads()
			}, "not ready")
			connect(t, insecure.NewCredentials(), a.host, last).start(t).waitForEnd(t, "is not a leader")
		})
	}
}

// identity returns the identity of an app.
func identity(t *testing.T, c *servicetest.CA, namespace, app string) *security.Provider {
	t.Helper()
	id := security.ID{TrustDomain: "cluster.local", Namespace: namespace, AppID: app}
	p, err := security.NewProvider(security.Options{
		ID: id, Sentry: security.ID{TrustDomain: "cluster.local", Namespace: "dapr-system", AppID: security.Sentry},
		SentryAddress: c.Address, Anchors: security.AnchorsFromFile(c.AnchorsFile), Log: telemetry.Discard(),
	})
	require.NoError(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- p.Run(ctx) }()
	t.Cleanup(func() { cancel(); <-done })
	select {
	case <-p.Ready():
	case <-time.After(patience):
		t.Fatal("no certificate")
	}
	return p
}

func TestIdentities(t *testing.T) {
	authority := servicetest.StartCA(t)
	replicas := cluster(t, 3, "--tls-enabled", "--trust-domain=cluster.local", "--trust-anchors-file="+authority.AnchorsFile, "--sentry-address="+authority.Address)
	for _, r := range replicas {
		r.env = []string{"NAMESPACE=dapr-system"}
		r.start(t)
	}
	for _, r := range replicas {
		r.ready(t)
	}
	l := leader(t, replicas)
	placementID := security.ID{TrustDomain: "cluster.local", Namespace: "dapr-system", AppID: security.Placement}
	a := identity(t, authority, "shop", "a")
	creds := a.ClientCredentials(security.Exactly(placementID))

	for _, c := range []struct {
		name  string
		creds credentials.TransportCredentials
		host  *placementv1.Host
		want  string
	}{
		{"plaintext", insecure.NewCredentials(), newHost("shop", "a"), "code = Unavailable"},
		{"no certificate", credentials.NewTLS(&tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS13}), newHost("shop", "a"), "code = Unavailable"},
		{"another app", creds, newHost("shop", "b", "Cart"), `the certificate is for app "a", but the report is for app "b"`},
		{"another namespace", creds, newHost("office", "a", "Cart"), `the certificate is for namespace "shop", but the report is for namespace "office"`},
		{"another authority", identity(t, servicetest.StartCA(t), "shop", "a").ClientCredentials(func(security.ID) error { return nil }), newHost("shop", "a"), "code = Unavailable"},
	} {
		t.Run(c.name, func(t *testing.T) {
			connect(t, c.creds, c.host, replicas...).start(t).waitForEnd(t, c.want)
		})
	}
	require.Equal(t, "200 {}", strings.ReplaceAll(get(l.healthz, "/placement/state"), " {} ", " {}"), "nobody was entered")

	good := connect(t, creds, newHost("shop", "a", "Cart", "dapr.internal.shop.a.workflow"), replicas...).start(t)
	good.waitFor(t, "Cart", "a:50002")
	good.waitFor(t, "dapr.internal.shop.a.workflow", "a:50002")

	t.Run("only placement takes part in the election", func(t *testing.T) {
		ask := func(p *security.Provider) error {
			dialer := &tls.Dialer{Config: security.ClientConfig(p, p.Anchors(), func(security.ID) error { return nil })}
			_, err := sendProbe(&peerLayer{dial: dialer.DialContext}, raft.ServerAddress(l.peerAddress()), probe{"x"})
			return err
		}
		own := identity(t, authority, "dapr-system", security.Placement)
		eventually.True(t, func() bool { return ask(own) == nil }, "placement gets a response")
		for _, p := range []*security.Provider{a, identity(t, authority, "shop", security.Placement)} {
			require.Error(t, ask(p), "%s", p.ID())
		}
	})
}

// A rolling update changes --initial-cluster, and the raft group follows.
func TestMoreAndFewerReplicas(t *testing.T) {
	replicas := cluster(t, 5)
	peers := strings.Split(strings.TrimPrefix(replicas[0].args[1], "--initial-cluster="), ",")
	// A StatefulSet starts all new replicas at once. It restarts an old one only when those after
	// it are ready.
	restart := func(n int) {
		initial := "--initial-cluster=" + strings.Join(peers[:n], ",")
		var old []*replica
		for _, r := range replicas[:n] {
			if r.cmd != nil {
				old = append(old, r)
				continue
			}
			r.args[1] = initial
			r.start(t)
		}
		if len(old) > 0 {
			for _, r := range replicas[:n] {
				r.ready(t)
			}
		}
		for _, r := range slices.Backward(old) {
			r.stop(t)
			r.args[1] = initial
			r.start(t)
			r.ready(t)
		}
		for _, r := range replicas[:n] {
			r.ready(t)
			// The leader changes the group after its election, so a replica can be ready before that.
			for i, other := range replicas {
				r.waitForMembership(t, other, i < n)
			}
		}
	}
	restart(3)
	restart(5)
	for _, r := range replicas[3:] {
		eventually.True(t, func() bool { return strings.Contains(r.text(), "the leader is") }, "%s takes part", r.id)
	}
	l := leader(t, replicas)
	var lost int
	for _, r := range replicas {
		if r != l && lost < 2 { // of three, two could not be lost
			r.kill(t)
			r.cmd = nil
			lost++
		}
	}
	a, _, _ := sidecars(t, replicas)
	a.waitFor(t, "Cart", "a:50002", "b:50002")
	l.kill(t) // but three of five cannot
	eventually.True(t, func() bool {
		return !slices.ContainsFunc(replicas, func(r *replica) bool { return r.leads() })
	}, "nobody leads")
	for _, r := range replicas {
		if r.cmd == nil || r == l {
			r.start(t)
		}
	}
	a.waitFor(t, "Cart", "a:50002", "b:50002")

	for _, r := range replicas {
		r.ready(t) // a process that is still starting would not handle the signal
		r.waitForMembership(t, r, true)
	}
	for _, r := range replicas[3:] {
		r.stop(t)
	}
	restart(3)
	leader(t, replicas[:3]).kill(t) // two of five would not be enough
	a.waitFor(t, "Cart", "a:50002", "b:50002")
}

// While a single replica leads, those of a longer list wait. Otherwise there would be two leaders.
func TestOneReplicaBecomesThree(t *testing.T) {
	replicas := cluster(t, 3)
	old, initial := replicas[0], replicas[0].args[1]
	old.args[1], _, _ = strings.Cut(initial, ",")
	old.start(t)
	old.ready(t)
	for _, r := range replicas[1:] {
		r.start(t)
	}
	for _, r := range replicas[1:] {
		r.ready(t) // otherwise a StatefulSet would not restart the old one
	}
	require.Same(t, old, leader(t, replicas))
	for _, r := range replicas[1:] {
		require.NotContains(t, r.text(), "this replica is the leader")
	}

	old.stop(t)
	old.args[1] = initial
	old.start(t)
	a, _, _ := sidecars(t, replicas)
	a.waitFor(t, "Cart", "a:50002", "b:50002")
	leader(t, replicas).kill(t)
	a.waitFor(t, "Cart", "a:50002", "b:50002")
}
