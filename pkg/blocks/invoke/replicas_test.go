package invoke

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/nameresolution"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/nameresolution"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// Calls reach the only replica that works. Another one has no app, and a third one no sidecar.
func TestReplicasThatDoNotListen(t *testing.T) {
	never := func(o *Options) { o.Retry = new(resiliency.Policy) }
	const gone = "127.0.0.1:1" // a free port of the usual range could be taken by the next server
	dir := t.TempDir()
	start(t, dir, "web", withApp(t, app.HTTP, gone))
	start(t, dir, "web", withApp(t, app.HTTP, serve(t, mirror)))
	start(t, dir, "rpc", withApp(t, app.GRPC, gone))
	start(t, dir, "rpc", withApp(t, app.GRPC, serveTestService(t, new(flakyApp))))
	for _, id := range []string{"web", "rpc"} {
		registered, err := instances.Register(dir, instances.Instance{AppID: id, Namespace: "default", PID: int(pids.Add(1)), Address: gone})
		require.NoError(t, err)
		defer registered.Close()
	}
	caller := start(t, dir, "caller", never)
	for range 10 {
		resp, body := call(t, http.MethodPost, caller.url+"/v1.0/invoke/web/method/m", "order")
		require.Equal(t, http.StatusOK, resp.StatusCode, body)

		ctx := metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", "rpc")
		_, err := testgrpc.NewTestServiceClient(caller.api).UnaryCall(ctx, &testgrpc.SimpleRequest{})
		require.NoError(t, err)
	}
}

// forgetful is a resolver whose cache expires before each call.
type forgetful struct{ fixedResolver }

func (forgetful) Invalidate(_, _, _ string) {}

func TestAReplicaThatHasFailedIsPassedOver(t *testing.T) {
	gone, dir := "127.0.0.1:"+servers.FreePort(t), t.TempDir()
	start(t, dir, "a", withApp(t, app.HTTP, serve(t, mirror)))
	running, err := instances.Find(dir, "a")
	require.NoError(t, err)
	var asked atomic.Int32
	resolver := forgetful{func() string { return []string{gone, gone, running[0].Address}[(asked.Add(1)-1)%3] }}
	caller := start(t, dir, "caller", func(o *Options) {
		o.OpenResolver = func(context.Context, resource.NameResolution) (nameresolution.Resolver, error) { return resolver, nil }
		o.Retry = new(resiliency.Policy)
	})
	resp, body := call(t, http.MethodPost, caller.url+"/v1.0/invoke/a/method/m", "order")
	require.Equal(t, http.StatusOK, resp.StatusCode, body)
}

func TestAnAppWithoutPods(t *testing.T) {
	caller := start(t, t.TempDir(), "caller", func(o *Options) {
		o.Retry = new(resiliency.Policy)
		o.OpenResolver = func(ctx context.Context, _ resource.NameResolution) (nameresolution.Resolver, error) {
			r := nameresolution.NewKubernetes(nil)
			// No name server is asked for a name with an empty label.
			return r, r.Init(ctx, contrib.Metadata{Configuration: map[string]any{"template": "{{.ID}}..invalid:50002"}})
		}
	})
	const want = "the app cart has no pods that are ready in the namespace shop"
	resp, body := call(t, http.MethodPost, caller.url+"/v1.0/invoke/cart.shop/method/m", "order")
	require.Equal(t, http.StatusInternalServerError, resp.StatusCode)
	require.Contains(t, body, want)
	ctx := metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", "cart.shop")
	_, err := testgrpc.NewTestServiceClient(caller.api).UnaryCall(ctx, &testgrpc.SimpleRequest{})
	require.Equal(t, codes.Unavailable, status.Code(err))
	require.ErrorContains(t, err, want)
}

func TestANameResolutionThatDoesNotOpen(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	b := New(Options{Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("a"), OpenResolver: func(context.Context, resource.NameResolution) (nameresolution.Resolver, error) {
		cancel()
		<-t.Context().Done()
		return nil, t.Context().Err()
	}})
	require.ErrorContains(t, b.Apply(ctx, &resource.Settings{Configuration: resource.NewConfiguration()}), "check spec.nameResolution")
}

// A call waits for an app that restarts.
func TestAnAppThatListensLater(t *testing.T) {
	address := "127.0.0.1:" + servers.FreePort(t)
	dir := t.TempDir()
	start(t, dir, "a", withApp(t, app.HTTP, address))
	caller := start(t, dir, "caller", func(o *Options) {
		o.Retry = &resiliency.Policy{MaxRetries: 3000, Wait: resiliency.Constant(20 * time.Millisecond), Retryable: resiliency.ServiceRetries().Retryable}
	})
	time.AfterFunc(100*time.Millisecond, func() {
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Error(err)
			return
		}
		server := &http.Server{Handler: http.HandlerFunc(mirror)}
		t.Cleanup(func() { _ = server.Close() })
		go func() { _ = server.Serve(l) }()
	})
	resp, body := call(t, http.MethodPost, caller.url+"/v1.0/invoke/a/method/m", "order")
	require.Equal(t, http.StatusOK, resp.StatusCode, body)
}
