package daprd

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/user"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/test/servers"
)

// named is an app that answers with its name.
func named(t *testing.T, name string) (port string) {
	t.Helper()
	return httpApp(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, name) })
}

func TestTenSidecarsThatStartAtOnceFindEachOther(t *testing.T) {
	t.Parallel()
	const count = 10
	home := t.TempDir()
	id := func(n int) string { return fmt.Sprintf("app-%d", n) }
	sidecars := make([]*sidecar, count)
	var ports []string
	for n := range count {
		ports = append(ports, named(t, id(n)))
	}
	for n := range count { // all are on their way before the first is waited for
		sidecars[n] = launch(t, id(n), given{home: home, args: []string{"--app-port", ports[n]}})
	}
	for _, s := range sidecars {
		s.meet()
	}
	var calls sync.WaitGroup
	for _, s := range sidecars {
		calls.Go(func() {
			for n := range count {
				a, err := s.try(http.MethodGet, "/v1.0/invoke/"+id(n)+"/method/x", "")
				if err != nil || a.body != id(n) {
					t.Errorf("%s calls %s: %v %v", s.id, id(n), a, err)
				}
			}
		})
	}
	calls.Wait()
}

func TestKilledAndRestartedSidecar(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	caller := start(t, "caller", given{home: home})
	call := func() answer { return caller.call(http.MethodGet, "/v1.0/invoke/callee/method/x", "") }

	first := start(t, "callee", given{home: home, args: []string{"--app-port", named(t, "first")}})
	require.Equal(t, "first", call().body)
	first.kill()
	_, found := registered(t, home, first.cmd.Process.Pid)
	require.False(t, found)
	first.leftNothing()
	a := call()
	require.Equal(t, http.StatusInternalServerError, a.status)
	require.Contains(t, a.body, "callee")

	second := start(t, "callee", given{home: home, args: []string{"--app-port", named(t, "second")}})
	require.Equal(t, "second", call().body, "at once, although the first was remembered")
	second.stop()
	start(t, "callee", given{home: home, args: []string{"--app-port", named(t, "third")}})
	require.Equal(t, "third", call().body)
}

func TestInstancesOfAnAppShareItsCalls(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	for _, name := range []string{"one", "two"} {
		start(t, "callee", given{home: home, args: []string{"--app-port", named(t, name)}})
	}
	caller := start(t, "caller", given{home: home})
	seen := map[string]int{}
	for range 20 {
		seen[caller.call(http.MethodGet, "/v1.0/invoke/callee/method/x", "").body]++
	}
	require.Equal(t, map[string]int{"one": 10, "two": 10}, seen)
}

func TestNamespaces(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	for _, ns := range []string{"red", "blue"} {
		start(t, "callee", given{home: home, env: []string{"NAMESPACE=" + ns}, args: []string{"--app-port", named(t, ns)}})
	}
	red := start(t, "caller", given{home: home, env: []string{"NAMESPACE=red"}})
	require.Equal(t, "red", red.call(http.MethodGet, "/v1.0/invoke/callee/method/x", "").body)
	require.Equal(t, "blue", red.call(http.MethodGet, "/v1.0/invoke/callee.blue/method/x", "").body)
}

func TestStartWithoutRegistry(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	require.NoError(t, os.WriteFile(home+"/.dapr", nil, 0o600)) // a file where a folder must be
	port := servers.FreePort(t)
	p := spawn(t, home, []string{"--app-id", "a", "--dapr-http-port", port, "--dapr-grpc-port", "0", "--metrics-port", "0", "--dapr-listen-addresses", "127.0.0.1"}, nil)
	eventually(t, "the API does not answer", func() bool {
		a, err := request(http.DefaultClient, http.MethodGet, "http://127.0.0.1:"+port+"/v1.0/healthz", "")
		return err == nil && a.status == http.StatusNoContent
	})
	p.waitLogOnce("other apps may not find it")
	p.signal(syscall.SIGTERM)
	require.Zero(t, p.wait())
}

// anyUser lets sidecars of other users call a sidecar.
const anyUser = "DAPR_SAME_USER_ONLY=false"

// Without a home folder in the environment, sidecars register in that of the account.
func TestSidecarsWithoutHOME(t *testing.T) {
	t.Parallel()
	account, err := user.Current()
	require.NoError(t, err)
	noHome := []string{"HOME=", "USERPROFILE="}
	id := fmt.Sprintf("no-home-%d", os.Getpid())
	start(t, id, given{home: account.HomeDir, env: noHome, args: []string{"--app-port", named(t, "found")}})
	caller := start(t, id+"-caller", given{home: account.HomeDir, env: noHome})
	require.Equal(t, "found", caller.call(http.MethodGet, "/v1.0/invoke/"+id+"/method/x", "").body)
}

func TestSidecarsOfTwoUsers(t *testing.T) {
	t.Parallel()
	id := fmt.Sprintf("two-users-%d", os.Getpid())
	start(t, id, given{env: []string{"NAMESPACE=other", anyUser}, args: []string{"--app-port", named(t, "found")}})
	caller := start(t, id+"-caller", given{})
	found := func() bool { return caller.call(http.MethodGet, "/v1.0/invoke/"+id+"/method/x", "").body == "found" }
	if !found() && !multicastWorks(t) {
		t.Skip("multicast does not work on this machine")
	}
	eventually(t, "the app is not found", found) // one search takes only a second
}

// multicastWorks reports whether a multicast message reaches this machine itself.
func multicastWorks(t *testing.T) bool {
	t.Helper()
	group := &net.UDPAddr{IP: net.IPv4(224, 0, 0, 251), Port: 5353}
	in, err := net.ListenMulticastUDP("udp4", nil, group)
	if err != nil {
		return false
	}
	defer in.Close()
	out, err := net.DialUDP("udp4", nil, group)
	if err != nil {
		return false
	}
	defer out.Close()
	_, _ = out.Write([]byte("test"))
	_ = in.SetReadDeadline(time.Now().Add(time.Second))
	_, err = in.Read(make([]byte, 1500))
	return err == nil
}

func TestSameUserOnly(t *testing.T) {
	t.Parallel()
	caller, callee := pair(t, "--app-protocol", "grpc", "--app-port", grpcApp(t, &callbacks{}))
	require.Equal(t, http.StatusOK, caller.call(http.MethodPost, "/v1.0/invoke/callee/method/x", "").status)
	ctx := metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", "callee")
	_, err := testgrpc.NewTestServiceClient(caller.conn).UnaryCall(ctx, &testgrpc.SimpleRequest{})
	require.NoError(t, err)

	// A stranger knows the port but not the secret.
	conn, err := grpc.NewClient(callee.Address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()
	_, err = internalsv1.NewServiceInvocationClient(conn).CallLocal(t.Context(), internalsv1.NewInternalInvokeRequest("x"))
	require.Equal(t, codes.Unauthenticated, status.Code(err))
	ctx = metadata.AppendToOutgoingContext(t.Context(), "dapr-callee-app-id", "callee")
	_, err = testgrpc.NewTestServiceClient(conn).UnaryCall(ctx, &testgrpc.SimpleRequest{})
	require.Equal(t, codes.Unauthenticated, status.Code(err))

	require.NotEmpty(t, callee.Secret)
	require.NotContains(t, callee.log.String()+caller.log.String(), callee.Secret)
	require.NotContains(t, callee.call(http.MethodGet, "/v1.0/metadata", "").body, callee.Secret)
}

// The name resolutions of the Configuration stay selectable.
func TestMDNS(t *testing.T) {
	t.Parallel()
	config := configuration("  nameResolution:\n    component: mdns\n")
	// A machine of its own each: nothing but mDNS joins them.
	callee := start(t, "mdns-callee", given{config: config, args: []string{"--app-port", named(t, "found")}, env: []string{anyUser}})
	caller := start(t, "mdns-caller", given{config: config})
	require.NotEqual(t, callee.home, caller.home)
	a := caller.call(http.MethodGet, "/v1.0/invoke/mdns-callee/method/x", "")
	if a.status != http.StatusOK && strings.Contains(a.body, "couldn't find service") {
		t.Skip("multicast does not work on this machine; the driver was opened: " + a.body)
	}
	require.Equal(t, "found", a.body)
}

func TestAnUnknownNameResolution(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(dir+"/config.yaml", []byte(configuration("  nameResolution:\n    component: mndns\n")), 0o600))
	code, out := finished(t, "", []string{"--app-id", "a", "--dapr-http-port", "0", "--dapr-grpc-port", "0", "--metrics-port", "0", "--config", dir + "/config.yaml"}, nil)
	require.Equal(t, 1, code)
	require.Contains(t, out, "did you mean nameresolution.mdns?")
}
