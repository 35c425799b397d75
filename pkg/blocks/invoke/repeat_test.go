package invoke

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// arrivals has the value of Dapr-Repeated for each request that an app has got.
type arrivals struct {
	mu    sync.Mutex
	marks []string
}

// add reports whether the request is the first one.
func (a *arrivals) add(mark string) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.marks = append(a.marks, mark)
	return len(a.marks) == 1
}

func (a *arrivals) take() (marks []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	marks, a.marks = a.marks, nil
	return marks
}

// ServeHTTP closes the connection instead of responding to the first request for /pay.
func (a *arrivals) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	if r.URL.Path == "/pay" && a.add(r.Header.Get(repeatedHeader)) {
		panic(http.ErrAbortHandler)
	}
	w.Header().Set("Got-Key", r.Header.Get("Idempotency-Key"))
}

var once, twice = []string{""}, []string{"", "true"}

// A server reads a request on a reused connection, and closes it.
func TestServerClosesTheConnection(t *testing.T) {
	got := new(arrivals)
	url := serve(t, got.ServeHTTP)
	secure := httptest.NewTLSServer(got)
	defer secure.Close()
	dir := t.TempDir()
	start(t, dir, "http", withApp(t, app.HTTP, url))
	start(t, dir, "https", withApp(t, app.HTTPS, secure.URL))
	plain := start(t, dir, "caller", withApp(t, app.HTTP, url))
	declared := start(t, dir, "caller", withApp(t, app.HTTP, url), withRules(t, `{policies: {retries: {DefaultAppRetryPolicy: {duration: 1ms, maxRetries: 2}}}}`))
	for _, s := range []*stack{plain, declared} {
		require.NoError(t, s.block.OpenEndpoint(t.Context(), Endpoint{Name: "endpoint", BaseURL: url}))
	}
	for _, target := range []string{"http", "https", "caller", "endpoint", url} {
		for _, tt := range []struct {
			from       *stack
			verb, body string
			status     int
			want       []string
		}{
			{plain, http.MethodGet, "", http.StatusOK, twice},
			{plain, http.MethodPost, "order", http.StatusInternalServerError, once},
			{plain, http.MethodPost, "", http.StatusInternalServerError, once},
			{declared, http.MethodPost, "order", http.StatusOK, twice},
		} {
			at := tt.from.url + "/v1.0/invoke/" + target + "/method/"
			resp, _ := call(t, http.MethodPost, at+"connect", "", "Idempotency-Key", "7")
			require.Equal(t, "7", resp.Header.Get("Got-Key"))
			resp, body := call(t, tt.verb, at+"pay", tt.body, "Idempotency-Key", "7")
			require.Equal(t, tt.status, resp.StatusCode, "%s %s: %s", tt.verb, target, body)
			require.Equal(t, tt.want, got.take(), "%s %s", tt.verb, target)
		}
	}
}

// dyingApp is a gRPC app that ends while it works on the first call.
type dyingApp struct {
	runtimev1.UnimplementedAppCallbackServer
	testgrpc.UnimplementedTestServiceServer
	got *arrivals
	end func()
}

func (a dyingApp) arrive(ctx context.Context) {
	if a.got.add(strings.Join(metadata.ValueFromIncomingContext(ctx, repeatedHeader), "")) {
		go a.end()
		<-ctx.Done()
	}
}

func (a dyingApp) OnInvoke(ctx context.Context, _ *commonv1.InvokeRequest) (*commonv1.InvokeResponse, error) {
	a.arrive(ctx)
	return &commonv1.InvokeResponse{}, ctx.Err()
}

func (a dyingApp) UnaryCall(ctx context.Context, _ *testgrpc.SimpleRequest) (*testgrpc.SimpleResponse, error) {
	a.arrive(ctx)
	return &testgrpc.SimpleResponse{}, ctx.Err()
}

func serveDyingApp(t *testing.T, got *arrivals) (address string) {
	t.Helper()
	l, server := listen(t), grpc.NewServer()
	a := dyingApp{got: got, end: server.Stop}
	runtimev1.RegisterAppCallbackServer(server, a)
	testgrpc.RegisterTestServiceServer(server, a)
	go func() { _ = server.Serve(l) }()
	t.Cleanup(server.Stop)
	return l.Addr().String()
}

func callProxied(t *testing.T, from *stack, id string) error {
	t.Helper()
	_, err := testgrpc.NewTestServiceClient(from.api).UnaryCall(metadata.AppendToOutgoingContext(t.Context(), appIDHeader, id), &testgrpc.SimpleRequest{})
	return err
}

// An app has two replicas. The one that gets a call ends before it responds.
func TestAppEndsDuringACall(t *testing.T) {
	for _, protocol := range []app.Protocol{app.HTTP, app.GRPC} {
		for verb, want := range map[string][]string{http.MethodGet: twice, http.MethodPost: once} {
			got, dir := new(arrivals), t.TempDir()
			for range 2 {
				if protocol == app.GRPC {
					start(t, dir, "bank", withApp(t, protocol, serveDyingApp(t, got)))
					continue
				}
				server := httptest.NewUnstartedServer(nil)
				server.Config.Handler = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
					if r.URL.Path == "/pay" && got.add(r.Header.Get(repeatedHeader)) {
						server.Listener.Close()
						panic(http.ErrAbortHandler)
					}
				})
				server.Start()
				t.Cleanup(server.Close)
				call(t, http.MethodGet, start(t, dir, "bank", withApp(t, protocol, server.URL)).url+"/v1.0/invoke/bank/method/connect", "")
			}
			resp, body := call(t, verb, start(t, dir, "shop").url+"/v1.0/invoke/bank/method/pay", "")
			require.Equal(t, want, got.take(), "%s %s: %s", protocol, verb, body)
			require.Equal(t, verb == http.MethodGet, resp.StatusCode == http.StatusOK, body)
		}
	}
	got, dir := new(arrivals), t.TempDir()
	for range 2 {
		start(t, dir, "bank", withApp(t, app.GRPC, serveDyingApp(t, got)))
	}
	require.Error(t, callProxied(t, start(t, dir, "shop"), "bank"))
	require.Equal(t, once, got.take())
}

// endingServer is a gRPC server that begins to end when its first call is on the way. It says
// that it has not read the call. refused is set then.
func endingServer(t *testing.T, refused *atomic.Bool) (address string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:"+servers.FreePort(t))
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	respond := func(conn net.Conn) {
		defer conn.Close()
		frames := http2.NewFramer(conn, conn)
		if _, err := io.ReadFull(conn, make([]byte, len(http2.ClientPreface))); err != nil || frames.WriteSettings() != nil {
			return
		}
		for frame, err := frames.ReadFrame(); err == nil; frame, err = frames.ReadFrame() {
			if frame.Header().Type == http2.FrameData && !refused.Swap(true) {
				l.Close()
				_ = frames.WriteGoAway(0, http2.ErrCodeNo, nil)
			}
		}
	}
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go respond(conn)
		}
	}()
	return l.Addr().String()
}

// In a rolling update, a sidecar or its app refuses a call unread. Another replica gets it, as a new one.
func TestCallThatWasRefusedUnread(t *testing.T) {
	for _, ending := range []string{"sidecar", "app"} {
		for _, proxied := range []bool{false, true} {
			var refused atomic.Bool
			got, dir := new(arrivals), t.TempDir()
			got.add("") // so that the app does not end
			start(t, dir, "bank", withApp(t, app.GRPC, serveDyingApp(t, got)))
			if address := endingServer(t, &refused); ending == "app" {
				start(t, dir, "bank", withApp(t, app.GRPC, address))
			} else {
				registered, err := instances.Register(dir, instances.Instance{AppID: "bank", Namespace: "default", PID: int(pids.Add(1)), Address: address})
				require.NoError(t, err)
				defer registered.Close()
			}
			caller, calls := start(t, dir, "shop"), 0
			for ; !refused.Load(); calls++ {
				require.Less(t, calls, 100, "the replica gets no call")
				if proxied {
					require.NoError(t, callProxied(t, caller, "bank"), ending)
				} else {
					resp, body := call(t, http.MethodPost, caller.url+"/v1.0/invoke/bank/method/pay", "order")
					require.Equal(t, http.StatusOK, resp.StatusCode, "%s: %s", ending, body)
				}
			}
			require.Equal(t, make([]string, calls), got.take()[1:])
		}
	}
}
