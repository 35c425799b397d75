package daprd

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// result is the result of a call in another goroutine.
type result struct {
	rig.Answer
	err error
}

// beside starts a call in another goroutine.
func beside(s *sidecar, path string) <-chan result {
	done := make(chan result, 1)
	go func() {
		a, err := s.Try(http.MethodGet, path, "")
		done <- result{a, err}
	}()
	return done
}

func TestARunningRequestCompletesOnASignal(t *testing.T) {
	t.Parallel()
	for _, sig := range []os.Signal{syscall.SIGTERM, syscall.SIGINT} {
		g, home := newGate(t), t.TempDir()
		callee := start(t, "callee", rig.Given{Home: home, Args: []string{"--app-port", httpApp(t, g.ServeHTTP)}})
		caller := start(t, "caller", rig.Given{Home: home})
		running := []<-chan result{beside(callee, "/v1.0/invoke/callee/method/slow"), beside(caller, "/v1.0/invoke/callee/method/slow")}
		eventually.True(t, func() bool { return g.inside.Load() == 2 }, "the calls reach the app")

		callee.Signal(sig)
		callee.WaitLog("Dapr is shutting down")
		eventually.True(t, func() bool { return !open(callee.HTTPPort) }, "it takes no new calls")
		require.True(t, callee.Running(), "it waits for the calls")
		g.open()
		for _, r := range running {
			got := <-r
			require.NoError(t, got.err)
			require.Equal(t, http.StatusOK, got.Status, got.Body)
			require.Equal(t, "through the gate", got.Body)
		}
		require.Zero(t, callee.Wait())
		callee.leftNothing()
	}
}

func TestARunningGRPCStreamCompletesOnASignal(t *testing.T) {
	t.Parallel()
	s := start(t, "a", rig.Given{Args: []string{"--app-protocol", "grpc", "--app-port", grpcApp(t, &callbacks{})}})
	stream, err := testgrpc.NewTestServiceClient(s.Conn).FullDuplexCall(metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", "a"))
	require.NoError(t, err)
	talk := func() {
		t.Helper()
		require.NoError(t, stream.Send(&testgrpc.StreamingOutputCallRequest{}))
		_, err := stream.Recv()
		require.NoError(t, err)
	}
	talk()
	s.Signal(syscall.SIGTERM)
	s.WaitLog("Dapr is shutting down")
	talk()
	require.NoError(t, stream.CloseSend())
	require.Zero(t, s.Wait())
	s.leftNothing()
}

func TestTheGraceIsBounded(t *testing.T) {
	t.Parallel()
	g := newGate(t)
	s := start(t, "a", rig.Given{Args: []string{"--dapr-graceful-shutdown-seconds", "1", "--app-port", httpApp(t, g.ServeHTTP)}})
	running := beside(s, "/v1.0/invoke/a/method/slow")
	eventually.True(t, func() bool { return g.inside.Load() == 1 }, "the call reaches the app")
	began := time.Now()
	s.Signal(syscall.SIGTERM)
	require.Equal(t, 1, s.Wait(), "a call was cut off")
	require.GreaterOrEqual(t, time.Since(began), time.Second)
	require.Error(t, (<-running).err)
	require.NotEmpty(t, s.Lines("cut off, because they took longer than the 1s"))
	s.leftNothing()
}

func TestASecondSignalEndsAtOnce(t *testing.T) {
	t.Parallel()
	g := newGate(t)
	s := start(t, "a", rig.Given{Args: []string{"--dapr-graceful-shutdown-seconds", "60", "--app-port", httpApp(t, g.ServeHTTP)}})
	running := beside(s, "/v1.0/invoke/a/method/slow")
	eventually.True(t, func() bool { return g.inside.Load() == 1 }, "the call reaches the app")
	s.Signal(syscall.SIGTERM)
	s.WaitLog("Dapr is shutting down")
	s.Signal(syscall.SIGTERM)
	require.Equal(t, 1, s.Wait())
	require.Error(t, (<-running).err)
	s.leftNothing()
}

func TestForcedShutdownThroughTheAPI(t *testing.T) {
	t.Parallel()
	for name, force := range map[string]func(*testing.T, *sidecar){
		"HTTP": func(t *testing.T, s *sidecar) {
			t.Helper()
			require.Equal(t, http.StatusNoContent, s.Call(http.MethodPost, "/v1.0/shutdown", "", "dapr-force-shutdown: true").Status)
		},
		"gRPC": func(t *testing.T, s *sidecar) {
			t.Helper()
			_, err := s.Shutdown(metadata.AppendToOutgoingContext(t.Context(), "dapr-force-shutdown", "true"), &runtimev1.ShutdownRequest{})
			require.NoError(t, err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := newGate(t)
			s := start(t, "a", rig.Given{Args: []string{"--dapr-graceful-shutdown-seconds", "60", "--app-port", httpApp(t, g.ServeHTTP)}})
			running := beside(s, "/v1.0/invoke/a/method/slow")
			eventually.True(t, func() bool { return g.inside.Load() == 1 }, "the call reaches the app")
			force(t, s)
			require.Equal(t, 1, s.Wait())
			require.Error(t, (<-running).err)
			s.leftNothing()
		})
	}
}

func TestBlockShutdownKeepsServing(t *testing.T) {
	t.Parallel()
	s := start(t, "a", rig.Given{Resources: store("mem"), Args: []string{"--dapr-block-shutdown-duration", "1h"}})
	s.Signal(syscall.SIGTERM)
	s.WaitLog("shutdown is blocked for 1h0m0s")
	require.Equal(t, http.StatusNoContent, s.Call(http.MethodPost, "/v1.0/state/mem", `[{"key":"k","value":1}]`).Status)
	got, err := s.GetState(t.Context(), &runtimev1.GetStateRequest{StoreName: "mem", Key: "k"})
	require.NoError(t, err)
	require.Equal(t, "1", string(got.GetData()))
	s.Kill()
}

func TestBlockShutdownEndsAfterItsDuration(t *testing.T) {
	t.Parallel()
	s := start(t, "a", rig.Given{Args: []string{"--dapr-block-shutdown-duration", "1s"}})
	began := time.Now()
	s.stop()
	require.GreaterOrEqual(t, time.Since(began), time.Second)
}

func TestBlockShutdownEndsWithTheAppsHealth(t *testing.T) {
	t.Parallel()
	app := &callbacks{}
	s := start(t, "a", rig.Given{Args: []string{
		"--dapr-block-shutdown-duration", "1h", "--app-protocol", "grpc", "--app-port", grpcApp(t, app),
		"--enable-app-health-check", "--app-health-probe-interval", "1", "--app-health-threshold", "1",
	}})
	s.WaitLog("app is healthy")
	s.Signal(syscall.SIGTERM)
	s.WaitLog("shutdown is blocked for 1h0m0s")
	app.sick.Store(true)
	require.Zero(t, s.Wait())
	require.NotEmpty(t, s.Lines("app is not healthy"), "the sidecar has ended before that")
	s.leftNothing()
}

// A signal during the start must end the process.
func TestASignalWhileStarting(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer silent.Close()
	resources := component("down", "state.redis", "redisHost=127.0.0.1:"+servers.FreePort(t)) +
		component("gone", "state.postgresql", "connectionString=postgres://u@"+silent.Addr().String()+"/x", "timeout=1h")
	resources = strings.ReplaceAll(resources, "spec:\n", "spec:\n  initTimeout: 1h\n") // only the signal ends the attempts
	for n := range 5 {
		s := launch(t, "a", rig.Given{Resources: resources, Args: []string{"--app-port", servers.FreePort(t)}})
		s.WaitLog("app id: a")
		time.Sleep(time.Duration(n) * 20 * time.Millisecond) // at different moments
		s.Signal(syscall.SIGTERM)
		require.Zero(t, s.Wait(), fmt.Sprint("signal ", n))
		s.leftNothing()
	}
}
