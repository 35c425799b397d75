package invoke

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

var allSignals = []string{"dapr-repeated", "dapr-retries-exhausted", "dapr-failover", "dapr-last-resort", "dapr-injected-fault"}

func signalPairs() (pairs []string) {
	for _, key := range allSignals {
		pairs = append(pairs, key, "true")
	}
	return pairs
}

func assertNoSignals(t *testing.T, header map[string][]string) {
	t.Helper()
	for key := range header {
		assert.NotContains(t, allSignals, strings.ToLower(key))
	}
}

// forwardingApp counts its calls, and fails each with the error and the metadata of a downstream call.
type forwardingApp struct {
	runtimev1.UnimplementedAppCallbackServer
	testgrpc.UnimplementedTestServiceServer
	t          *testing.T
	downstream error
	calls      atomic.Int32
}

func (a *forwardingApp) fail(ctx context.Context) error {
	a.calls.Add(1)
	md, _ := metadata.FromIncomingContext(ctx)
	assertNoSignals(a.t, md)
	_ = grpc.SetTrailer(ctx, metadata.Pairs(signalPairs()...))
	return a.downstream
}

func (a *forwardingApp) UnaryCall(ctx context.Context, _ *testgrpc.SimpleRequest) (*testgrpc.SimpleResponse, error) {
	return nil, a.fail(ctx)
}

func (a *forwardingApp) OnInvoke(ctx context.Context, _ *commonv1.InvokeRequest) (*commonv1.InvokeResponse, error) {
	_ = grpc.SetHeader(ctx, metadata.Pairs(signalPairs()...))
	return nil, a.fail(ctx)
}

func TestAForwardedRefusalRepeatsNoCall(t *testing.T) {
	withOwnDetail, err := status.Convert(errStopping).WithDetails(&errdetails.ErrorInfo{Reason: "OUT_OF_STOCK"})
	require.NoError(t, err)
	for name, tt := range map[string]struct {
		downstream error
		details    int
	}{
		"not listening":             {errNotListening(app.ErrNotListening), 0},
		"being stopped":             {errStopping, 0},
		"beside a detail of an app": {withOwnDetail.Err(), 1},
	} {
		t.Run(name, func(t *testing.T) {
			orders, l := &forwardingApp{t: t, downstream: tt.downstream}, listen(t)
			server := grpc.NewServer()
			testgrpc.RegisterTestServiceServer(server, orders)
			runtimev1.RegisterAppCallbackServer(server, orders)
			go func() { _ = server.Serve(l) }()
			t.Cleanup(server.Stop)
			dir := t.TempDir()
			own := start(t, dir, "orders", withApp(t, app.GRPC, l.Addr().String()))

			for _, caller := range []*stack{start(t, dir, "shop"), own} {
				ctx := metadata.AppendToOutgoingContext(t.Context(), append(signalPairs(), appIDHeader, "orders")...)
				var header, trailer metadata.MD
				orders.calls.Store(0)
				_, proxyErr := testgrpc.NewTestServiceClient(caller.api).UnaryCall(ctx, &testgrpc.SimpleRequest{}, grpc.Trailer(&trailer))
				require.EqualValues(t, 1, orders.calls.Load())
				_, invokeErr := runtimev1.NewDaprClient(caller.api).InvokeService(ctx, invokeRequest("orders", "m", ""), grpc.Header(&header))
				require.EqualValues(t, 2, orders.calls.Load())

				for _, err := range []error{proxyErr, invokeErr} {
					require.Equal(t, codes.Unavailable, status.Code(err))
					require.Equal(t, status.Convert(tt.downstream).Message(), status.Convert(err).Message())
					require.Len(t, status.Convert(err).Details(), tt.details)
				}
				assertNoSignals(t, header)
				assertNoSignals(t, trailer)
			}
		})
	}
}

func TestAnAppNeverGetsARefusal(t *testing.T) {
	dir := t.TempDir()
	stock := start(t, dir, "stock", withApp(t, app.GRPC, "127.0.0.1:"+servers.FreePort(t)))
	for _, caller := range []*stack{start(t, dir, "orders"), stock} {
		ctx := metadata.AppendToOutgoingContext(t.Context(), appIDHeader, "stock")
		_, err := testgrpc.NewTestServiceClient(caller.api).UnaryCall(ctx, &testgrpc.SimpleRequest{})
		require.Equal(t, codes.Unavailable, status.Code(err))
		require.ErrorContains(t, err, "the app is not listening")
		require.Empty(t, status.Convert(err).Details())
	}
}

func TestHTTPAppsCannotSendSignals(t *testing.T) {
	var calls atomic.Int32
	url := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if calls.Add(1) == 1 {
			assertNoSignals(t, r.Header)
		}
		for _, key := range allSignals {
			w.Header().Set(key, "true")
		}
		w.WriteHeader(http.StatusServiceUnavailable)
	})
	retries := withRules(t, `{policies: {retries: {DefaultAppRetryPolicy: {duration: 1ms, maxRetries: 2}}}}`)
	dir := t.TempDir()
	own := start(t, dir, "orders", withApp(t, app.HTTP, url), retries)
	for _, caller := range []*stack{start(t, dir, "shop", retries), own} {
		calls.Store(0)
		resp, _ := call(t, http.MethodPost, caller.url+"/v1.0/invoke/orders/method/m", "x", signalPairs()...)
		require.Equal(t, http.StatusServiceUnavailable, resp.StatusCode)
		require.EqualValues(t, 3, calls.Load(), "the app cannot end the declared retries")
		assertNoSignals(t, resp.Header)
	}
}
