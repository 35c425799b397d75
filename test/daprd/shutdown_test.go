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

	"github.com/hyperdapr/dapr/test/servers"
)

// result is the result of a call in another goroutine.
type result struct {
	answer
	err error
}

// beside starts a call in another goroutine.
func beside(s *sidecar, path string) <-chan result {
	done := make(chan result, 1)
	go func() {
		a, err := s.try(http.MethodGet, path, "")
		done <- result{a, err}
	}()
	return done
}

func TestARunningRequestCompletesOnASignal(t *testing.T) {
	t.Parallel()
	for _, sig := range []os.Signal{syscall.SIGTERM, syscall.SIGINT} {
		g, home := newGate(t), t.TempDir()
		callee := start(t, "callee", given{home: home, args: []string{"--app-port", httpApp(t, g.ServeHTTP)}})
		caller := start(t, "caller", given{home: home})
		running := []<-chan result{beside(callee, "/v1.0/invoke/callee/method/slow"), beside(caller, "/v1.0/invoke/callee/method/slow")}
		eventually(t, "the calls do not reach the app", func() bool { return g.inside.Load() == 2 })

		callee.signal(sig)
		callee.waitLog("Dapr is shutting down")
		eventually(t, "it still takes new calls", func() bool { return !open(callee.HTTPPort) })
		require.True(t, callee.running(), "it waits for the calls")
		g.open()
		for _, r := range running {
			got := <-r
			require.NoError(t, got.err)
			require.Equal(t, http.StatusOK, got.status, got.body)
			require.Equal(t, "through the gate", got.body)
		}
		require.Zero(t, callee.wait())
		callee.leftNothing()
	}
}

func TestARunningGRPCStreamCompletesOnASignal(t *testing.T) {
	t.Parallel()
	s := start(t, "a", given{args: []string{"--app-protocol", "grpc", "--app-port", grpcApp(t, &callbacks{})}})
	stream, err := testgrpc.NewTestServiceClient(s.conn).FullDuplexCall(metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", "a"))
	require.NoError(t, err)
	talk := func() {
		t.Helper()
		require.NoError(t, stream.Send(&testgrpc.StreamingOutputCallRequest{}))
		_, err := stream.Recv()
		require.NoError(t, err)
	}
	talk()
	s.signal(syscall.SIGTERM)
	s.waitLog("Dapr is shutting down")
	talk()
	require.NoError(t, stream.CloseSend())
	require.Zero(t, s.wait())
	s.leftNothing()
}

func TestTheGraceIsBounded(t *testing.T) {
	t.Parallel()
	g := newGate(t)
	s := start(t, "a", given{args: []string{"--dapr-graceful-shutdown-seconds", "1", "--app-port", httpApp(t, g.ServeHTTP)}})
	running := beside(s, "/v1.0/invoke/a/method/slow")
	eventually(t, "the call does not reach the app", func() bool { return g.inside.Load() == 1 })
	began := time.Now()
	s.signal(syscall.SIGTERM)
	require.Equal(t, 1, s.wait(), "a call was cut off")
	require.GreaterOrEqual(t, time.Since(began), time.Second)
	require.Error(t, (<-running).err)
	require.NotEmpty(t, s.lines("cut off, because they took longer than the 1s"))
	s.leftNothing()
}

func TestASecondSignalEndsAtOnce(t *testing.T) {
	t.Parallel()
	g := newGate(t)
	s := start(t, "a", given{args: []string{"--dapr-graceful-shutdown-seconds", "60", "--app-port", httpApp(t, g.ServeHTTP)}})
	running := beside(s, "/v1.0/invoke/a/method/slow")
	eventually(t, "the call does not reach the app", func() bool { return g.inside.Load() == 1 })
	s.signal(syscall.SIGTERM)
	s.waitLog("Dapr is shutting down")
	s.signal(syscall.SIGTERM)
	require.Equal(t, 1, s.wait())
	require.Error(t, (<-running).err)
	s.leftNothing()
}

func TestForcedShutdownThroughTheAPI(t *testing.T) {
	t.Parallel()
	for name, force := range map[string]func(*testing.T, *sidecar){
		"HTTP": func(t *testing.T, s *sidecar) {
			t.Helper()
			require.Equal(t, http.StatusNoContent, s.call(http.MethodPost, "/v1.0/shutdown", "", "dapr-force-shutdown: true").status)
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
			s := start(t, "a", given{args: []string{"--dapr-graceful-shutdown-seconds", "60", "--app-port", httpApp(t, g.ServeHTTP)}})
			running := beside(s, "/v1.0/invoke/a/method/slow")
			eventually(t, "the call does not reach the app", func() bool { return g.inside.Load() == 1 })
			force(t, s)
			require.Equal(t, 1, s.wait())
			require.Error(t, (<-running).err)
			s.leftNothing()
		})
	}
}

func TestBlockShutdownKeepsServing(t *testing.T) {
	t.Parallel()
	s := start(t, "a", given{resources: store("mem"), args: []string{"--dapr-block-shutdown-duration", "1h"}})
	s.signal(syscall.SIGTERM)
	s.waitLog("shutdown is blocked for 1h0m0s")
	require.Equal(t, http.StatusNoContent, s.call(http.MethodPost, "/v1.0/state/mem", `[{"key":"k","value":1}]`).status)
	got, err := s.GetState(t.Context(), &runtimev1.GetStateRequest{StoreName: "mem", Key: "k"})
	require.NoError(t, err)
	require.Equal(t, "1", string(got.GetData()))
	s.kill()
}

func TestBlockShutdownEndsAfterItsDuration(t *testing.T) {
	t.Parallel()
	s := start(t, "a", given{args: []string{"--dapr-block-shutdown-duration", "1s"}})
	began := time.Now()
	s.stop()
	require.GreaterOrEqual(t, time.Since(began), time.Second)
}

func TestBlockShutdownEndsWithTheAppsHealth(t *testing.T) {
	t.Parallel()
	app := &callbacks{}
	s := start(t, "a", given{args: []string{
		"--dapr-block-shutdown-duration", "1h", "--app-protocol", "grpc", "--app-port", grpcApp(t, app),
		"--enable-app-health-check", "--app-health-probe-interval", "1", "--app-health-threshold", "1",
	}})
	s.waitLog("app is healthy")
	s.signal(syscall.SIGTERM)
	s.waitLog("shutdown is blocked for 1h0m0s")
	app.sick.Store(true)
	require.Zero(t, s.wait())
	require.NotEmpty(t, s.lines("app is not healthy"), "the sidecar has ended before that")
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
		s := launch(t, "a", given{resources: resources, args: []string{"--app-port", servers.FreePort(t)}})
		s.waitLog("app id: a")
		time.Sleep(time.Duration(n) * 20 * time.Millisecond) // at different moments
		s.signal(syscall.SIGTERM)
		require.Zero(t, s.wait(), fmt.Sprint("signal ", n))
		s.leftNothing()
	}
}
