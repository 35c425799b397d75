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

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// named is an app that responds with its name.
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
		sidecars[n] = launch(t, id(n), rig.Given{Home: home, Args: []string{"--app-port", ports[n]}})
	}
	for _, s := range sidecars {
		s.meet()
	}
	var calls sync.WaitGroup
	for _, s := range sidecars {
		calls.Go(func() {
			for n := range count {
				a, err := s.Try(http.MethodGet, "/v1.0/invoke/"+id(n)+"/method/x", "")
				if err != nil || a.Body != id(n) {
					t.Errorf("%s calls %s: %v %v", s.AppID, id(n), a, err)
				}
			}
		})
	}
	calls.Wait()
}

func TestKilledAndRestartedSidecar(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	caller := start(t, "caller", rig.Given{Home: home})
	call := func() rig.Answer { return caller.Call(http.MethodGet, "/v1.0/invoke/callee/method/x", "") }

	first := start(t, "callee", rig.Given{Home: home, Args: []string{"--app-port", named(t, "first")}})
	require.Equal(t, "first", call().Body)
	first.Kill()
	_, found := rig.Registered(t, home, first.Cmd.Process.Pid)
	require.False(t, found)
	first.leftNothing()
	a := call()
	require.Equal(t, http.StatusInternalServerError, a.Status)
	require.Contains(t, a.Body, "callee")

	second := start(t, "callee", rig.Given{Home: home, Args: []string{"--app-port", named(t, "second")}})
	require.Equal(t, "second", call().Body, "at once, although the first was remembered")
	second.stop()
	start(t, "callee", rig.Given{Home: home, Args: []string{"--app-port", named(t, "third")}})
	require.Equal(t, "third", call().Body)
}

func TestInstancesOfAnAppShareItsCalls(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	for _, name := range []string{"one", "two"} {
		start(t, "callee", rig.Given{Home: home, Args: []string{"--app-port", named(t, name)}})
	}
	caller := start(t, "caller", rig.Given{Home: home})
	seen := map[string]int{}
	for range 20 {
		seen[caller.Call(http.MethodGet, "/v1.0/invoke/callee/method/x", "").Body]++
	}
	require.Equal(t, map[string]int{"one": 10, "two": 10}, seen)
}

func TestNamespaces(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	for _, ns := range []string{"red", "blue"} {
		start(t, "callee", rig.Given{Home: home, Env: []string{"NAMESPACE=" + ns}, Args: []string{"--app-port", named(t, ns)}})
	}
	red := start(t, "caller", rig.Given{Home: home, Env: []string{"NAMESPACE=red"}})
	require.Equal(t, "red", red.Call(http.MethodGet, "/v1.0/invoke/callee/method/x", "").Body)
	require.Equal(t, "blue", red.Call(http.MethodGet, "/v1.0/invoke/callee.blue/method/x", "").Body)
}

func TestStartWithoutRegistry(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	require.NoError(t, os.WriteFile(home+"/.dapr", nil, 0o600)) // a file where a directory must be
	port := servers.FreePort(t)
	p := rig.Spawn(t, home, "daprd", []string{"--app-id", "a", "--dapr-http-port", port, "--dapr-grpc-port", "0", "--metrics-port", "0", "--dapr-listen-addresses", "127.0.0.1"}, nil)
	eventually.True(t, func() bool {
		a, err := rig.Request(http.DefaultClient, http.MethodGet, "http://127.0.0.1:"+port+"/v1.0/healthz", "")
		return err == nil && a.Status == http.StatusNoContent
	}, "the API responds")
	p.WaitLogOnce("other apps may not find it")
	p.Signal(syscall.SIGTERM)
	require.Zero(t, p.Wait())
}

// anyUser lets sidecars of other users call a sidecar.
const anyUser = "DAPR_SAME_USER_ONLY=false"

// Without a home directory in the environment, sidecars register in that of the account.
func TestSidecarsWithoutHOME(t *testing.T) {
	t.Parallel()
	account, err := user.Current()
	require.NoError(t, err)
	noHome := []string{"HOME=", "USERPROFILE="}
	id := fmt.Sprintf("no-home-%d", os.Getpid())
	start(t, id, rig.Given{Home: account.HomeDir, Env: noHome, Args: []string{"--app-port", named(t, "found")}})
	caller := start(t, id+"-caller", rig.Given{Home: account.HomeDir, Env: noHome})
	require.Equal(t, "found", caller.Call(http.MethodGet, "/v1.0/invoke/"+id+"/method/x", "").Body)
}

func TestSidecarsOfTwoUsers(t *testing.T) {
	t.Parallel()
	id := fmt.Sprintf("two-users-%d", os.Getpid())
	start(t, id, rig.Given{Env: []string{"NAMESPACE=other", anyUser}, Args: []string{"--app-port", named(t, "found")}})
	caller := start(t, id+"-caller", rig.Given{Env: []string{anyUser}})
	found := func() bool { return caller.Call(http.MethodGet, "/v1.0/invoke/"+id+"/method/x", "").Body == "found" }
	if !found() && !multicastWorks(t) {
		t.Skip("multicast does not work on this machine")
	}
	eventually.True(t, found, "the app is found") // one search takes only a second

	start(t, id, rig.Given{Env: []string{anyUser}, Args: []string{"--app-port", named(t, "replica")}})
	caller = start(t, id+"-caller", rig.Given{Env: []string{anyUser}})
	eventually.True(t, func() bool {
		turns := fmt.Sprint(found(), found(), found(), found())
		return turns == "true false true false" || turns == "false true false true"
	}, "the replicas take turns")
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
	require.Equal(t, http.StatusOK, caller.Call(http.MethodPost, "/v1.0/invoke/callee/method/x", "").Status)
	ctx := metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", "callee")
	_, err := testgrpc.NewTestServiceClient(caller.Conn).UnaryCall(ctx, &testgrpc.SimpleRequest{})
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
	require.NotContains(t, callee.Log()+caller.Log(), callee.Secret)
	require.NotContains(t, callee.Call(http.MethodGet, "/v1.0/metadata", "").Body, callee.Secret)
}

// The name resolutions of the Configuration stay selectable.
func TestMDNS(t *testing.T) {
	t.Parallel()
	config := configuration("  nameResolution:\n    component: mdns\n")
	// A machine of its own each: nothing but mDNS joins them.
	callee := start(t, "mdns-callee", rig.Given{Config: config, Args: []string{"--app-port", named(t, "found")}, Env: []string{anyUser}})
	caller := start(t, "mdns-caller", rig.Given{Config: config})
	require.NotEqual(t, callee.Home, caller.Home)
	a := caller.Call(http.MethodGet, "/v1.0/invoke/mdns-callee/method/x", "")
	if a.Status != http.StatusOK && strings.Contains(a.Body, "couldn't find service") {
		t.Skip("multicast does not work on this machine; the driver was opened: " + a.Body)
	}
	require.Equal(t, "found", a.Body)
}

func TestPrivateSidecarsWithAnotherNameResolution(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	config := configuration("  nameResolution:\n    component: sqlite\n    configuration:\n      connectionString: " + home + "/names.db\n")
	callee := start(t, "callee", rig.Given{Home: home, Config: config, Args: []string{"--app-port", named(t, "found")}})
	require.NotEmpty(t, callee.Secret)
	caller := start(t, "caller", rig.Given{Home: home, Config: config})
	require.Equal(t, "found", caller.Call(http.MethodGet, "/v1.0/invoke/callee/method/x", "").Body)
	stranger := start(t, "stranger", rig.Given{Config: config})
	require.Contains(t, stranger.Call(http.MethodGet, "/v1.0/invoke/callee/method/x", "").Body, anyUser)
}

func TestAnUnknownNameResolution(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(dir+"/config.yaml", []byte(configuration("  nameResolution:\n    component: mndns\n")), 0o600))
	code, out := finished(t, "", []string{"--app-id", "a", "--dapr-http-port", "0", "--dapr-grpc-port", "0", "--metrics-port", "0", "--config", dir + "/config.yaml"}, nil)
	require.Equal(t, 1, code)
	require.Contains(t, out, "did you mean nameresolution.mdns?")
}
