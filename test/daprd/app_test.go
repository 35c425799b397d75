package daprd

import (
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestTheAppTokenReachesTheAppAndTheAPITokenDoesNot(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	g := &callbacks{}
	env := []string{"APP_API_TOKEN=for-the-app", "DAPR_API_TOKEN=for-the-api"}
	httpSide := start(t, "http-app", rig.Given{Home: home, Env: env, Args: []string{"--app-port", httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header.Values("dapr-api-token"))
	})}})
	grpcSide := start(t, "grpc-app", rig.Given{Home: home, Env: env, Args: []string{"--app-protocol", "grpc", "--app-port", grpcApp(t, g)}})
	caller := start(t, "caller", rig.Given{Home: home, Env: []string{"DAPR_API_TOKEN=for-the-api"}})

	for _, from := range []*sidecar{httpSide, caller} {
		a := from.Call(http.MethodGet, "/v1.0/invoke/http-app/method/x", "", "dapr-api-token: for-the-api")
		require.Equal(t, "[for-the-app]", a.Body)
	}
	for _, from := range []*sidecar{grpcSide, caller} {
		a := from.Call(http.MethodGet, "/v1.0/invoke/grpc-app/method/x", "", "dapr-api-token: for-the-api")
		require.Equal(t, http.StatusOK, a.Status, a.Body)
		require.Equal(t, []string{"for-the-app"}, g.seen.Load().Get("dapr-api-token"))

		ctx := metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", "grpc-app", "dapr-api-token", "for-the-api")
		_, err := testgrpc.NewTestServiceClient(from.Conn).UnaryCall(ctx, &testgrpc.SimpleRequest{})
		require.NoError(t, err)
		require.Equal(t, []string{"for-the-app"}, g.seen.Load().Get("dapr-api-token"))
	}
}

func TestAppHealthChecks(t *testing.T) {
	t.Parallel()
	checks := []string{"--enable-app-health-check", "--app-health-check-path", "/well", "--app-health-probe-interval", "1", "--app-health-probe-timeout", "900", "--app-health-threshold", "1"}
	var sick atomic.Bool
	httpPort := httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/well" && sick.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		echo(w, r)
	})
	g := &callbacks{}
	for _, c := range []struct {
		protocol, port string
		set            func(bool)
	}{
		{"http", httpPort, sick.Store},
		{"grpc", grpcApp(t, g), g.sick.Store},
	} {
		t.Run(c.protocol, func(t *testing.T) {
			t.Parallel()
			s := start(t, "a", rig.Given{Args: append([]string{"--app-protocol", c.protocol, "--app-port", c.port}, checks...)})
			s.WaitFor("/v1.0/healthz")
			get := func() rig.Answer { return s.Call(http.MethodGet, "/v1.0/invoke/a/method/x", "") }
			eventually.True(t, func() bool { return get().Status == http.StatusOK }, "the app is healthy")

			c.set(true)
			var a rig.Answer
			eventually.True(t, func() bool {
				a = get()
				return a.Status != http.StatusOK
			}, "the app's illness is noticed")
			require.Equal(t, http.StatusInternalServerError, a.Status)
			require.Contains(t, a.Body, "ERR_DIRECT_INVOKE")
			require.Contains(t, a.Body, "app is not in a healthy state")
			require.Equal(t, http.StatusNoContent, s.Call(http.MethodGet, "/v1.0/healthz", "").Status, "the sidecar is healthy")
			require.Equal(t, http.StatusNoContent, s.Call(http.MethodGet, "/v1.0/healthz/outbound", "").Status, "the app can call out")

			c.set(false)
			eventually.True(t, func() bool { return get().Status == http.StatusOK }, "the app heals")
		})
	}
}

func TestAppMaxConcurrency(t *testing.T) {
	t.Parallel()
	g := newGate(t)
	var running atomic.Int32
	s := start(t, "a", rig.Given{Args: []string{"--app-max-concurrency", "2", "--app-port", httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		defer running.Add(-1)
		if n := running.Add(1); n > 2 {
			t.Errorf("%d calls are in the app", n)
		}
		g.ServeHTTP(w, r)
	})}})
	var calls sync.WaitGroup
	for range 8 {
		calls.Go(func() {
			a, err := s.Try(http.MethodGet, "/v1.0/invoke/a/method/x", "")
			if err != nil || a.Body != "through the gate" {
				t.Error(a, err)
			}
		})
	}
	eventually.True(t, func() bool { return g.inside.Load() == 2 }, "two calls are in the app")
	g.open()
	calls.Wait()
}

func TestAppWithoutPortAndStoppedApp(t *testing.T) {
	t.Parallel()
	home, port := t.TempDir(), servers.FreePort(t)
	mute := start(t, "mute", rig.Given{Home: home})
	absent := start(t, "absent", rig.Given{Home: home, Args: []string{"--app-port", port}})

	a := mute.Call(http.MethodGet, "/v1.0/invoke/mute/method/x", "")
	require.Equal(t, http.StatusInternalServerError, a.Status)
	require.Contains(t, a.Body, "--app-port")
	for _, from := range []*sidecar{absent, mute} {
		a = from.Call(http.MethodGet, "/v1.0/invoke/absent/method/x", "")
		require.Equal(t, http.StatusInternalServerError, a.Status)
		require.Contains(t, a.Body, "the app is not listening on 127.0.0.1:"+port)
	}
	a = absent.Call(http.MethodGet, "/v1.0/healthz", "")
	require.Equal(t, http.StatusInternalServerError, a.Status)
	require.Contains(t, a.Body, "app: not listening on port "+port+" yet")
	absent.WaitLog("waiting on port " + port)
	require.Empty(t, absent.Lines("dapr initialized"))

	serveOn(t, "http", port)
	absent.WaitFor("/v1.0/healthz")
	absent.WaitLog("application discovered on port " + port)
	absent.WaitLog("dapr initialized. Status: Running.")
	require.Equal(t, "GET /x ", mute.Call(http.MethodGet, "/v1.0/invoke/absent/method/x", "").Body)
}

// After a restart of the app on the same port, calls work at once.
func TestARestartedAppWorksAgain(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	for _, protocol := range []string{"http", "h2c", "grpc"} {
		t.Run(protocol, func(t *testing.T) {
			port := servers.FreePort(t)
			callee := begin(t, "callee-"+protocol, rig.Given{Home: home, Args: []string{"--app-protocol", protocol, "--app-port", port}})
			caller := start(t, "caller-"+protocol, rig.Given{Home: home})
			for range 3 {
				stop := serveOn(t, protocol, port)
				callee.WaitFor("/v1.0/healthz")
				for _, from := range []*sidecar{callee, caller} {
					a := from.Call(http.MethodGet, "/v1.0/invoke/callee-"+protocol+"/method/x", "")
					require.Equal(t, http.StatusOK, a.Status, a.Body)
				}
				stop()
				a := callee.Call(http.MethodGet, "/v1.0/invoke/callee-"+protocol+"/method/x", "")
				require.Equal(t, http.StatusInternalServerError, a.Status, a.Body)
			}
		})
	}
}

func TestAGRPCAppsStatusIsAnAnswer(t *testing.T) {
	t.Parallel()
	home := t.TempDir()
	callee := start(t, "callee", rig.Given{Home: home, Args: []string{"--app-protocol", "grpc", "--app-port", grpcApp(t, &callbacks{})}})
	for _, s := range []*sidecar{callee, start(t, "caller", rig.Given{Home: home})} {
		a := s.Call(http.MethodPost, "/v1.0/invoke/callee/method/fail", "x")
		require.Equal(t, http.StatusConflict, a.Status)
		require.Contains(t, a.Body, "there is one already")
		_, err := grpcClient{s: s}.invoke("callee", invocation{verb: "POST", method: "fail"})
		var r *refusal
		require.ErrorAs(t, err, &r)
		require.Equal(t, codes.AlreadyExists, r.code)
		require.Equal(t, "there is one already", r.message)

		ctx := metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", "callee")
		_, err = testgrpc.NewTestServiceClient(s.Conn).UnaryCall(ctx, &testgrpc.SimpleRequest{ResponseStatus: &testgrpc.EchoStatus{Code: int32(codes.DataLoss), Message: "lost " + strconv.Itoa(7)}})
		require.Equal(t, codes.DataLoss, status.Code(err))
		require.Equal(t, "lost 7", status.Convert(err).Message())
	}
}
