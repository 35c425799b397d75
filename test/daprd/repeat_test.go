package daprd

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// bank is an app that tells the value of Dapr-Repeated of each payment. It responds to no payment while hold is set.
type bank struct {
	testgrpc.UnimplementedTestServiceServer
	payments chan string
	hold     atomic.Bool
}

func (b *bank) pay(ctx context.Context, repeated string) {
	hold := b.hold.Swap(false)
	b.payments <- repeated
	if hold {
		<-ctx.Done()
	}
}

func (b *bank) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body) // the server notices the end of the call only after that
	if r.URL.Path == "/pay" {
		b.pay(r.Context(), r.Header.Get("Dapr-Repeated"))
	}
}

func (b *bank) UnaryCall(ctx context.Context, _ *testgrpc.SimpleRequest) (*testgrpc.SimpleResponse, error) {
	b.pay(ctx, strings.Join(metadata.ValueFromIncomingContext(ctx, "dapr-repeated"), ""))
	return &testgrpc.SimpleResponse{}, nil
}

// An app has two replicas. The sidecar of the one that works on a call is killed.
func TestSidecarEndsDuringACall(t *testing.T) {
	t.Parallel()
	overHTTP := func(verb, body string) func(*sidecar) bool {
		return func(s *sidecar) bool {
			a, err := s.Try(verb, "/v1.0/invoke/bank/method/pay", body)
			return err == nil && a.Status == http.StatusOK
		}
	}
	const policy = "apiVersion: dapr.io/v1alpha1\nkind: Resiliency\nmetadata: {name: r}\nspec: {policies: {retries: {DefaultAppRetryPolicy: {duration: 1ms, maxRetries: 1}}}}"
	for name, tt := range map[string]struct {
		call      func(*sidecar) bool
		resources string
		first     bool // the call is the first one, so it uses gRPC and no direct connection
		grpc      bool
		repeated  bool
	}{
		"POST":             {call: overHTTP(http.MethodPost, "5")},
		"the first POST":   {call: overHTTP(http.MethodPost, "5"), first: true},
		"a streamed POST":  {call: overHTTP(http.MethodPost, strings.Repeat("5", 100<<10))},
		"a streamed PUT":   {call: overHTTP(http.MethodPut, strings.Repeat("5", 100<<10)), repeated: true},
		"a PUT of 3 MiB":   {call: overHTTP(http.MethodPut, strings.Repeat("5", 3<<20))},
		"PUT":              {call: overHTTP(http.MethodPut, "5"), repeated: true},
		"POST with policy": {call: overHTTP(http.MethodPost, "5"), resources: policy, repeated: true},
		"InvokeService": {call: func(s *sidecar) bool {
			_, err := s.InvokeService(t.Context(), &runtimev1.InvokeServiceRequest{Id: "bank", Message: &commonv1.InvokeRequest{Method: "pay"}})
			return err == nil
		}},
		"proxy": {grpc: true, call: func(s *sidecar) bool {
			_, err := testgrpc.NewTestServiceClient(s.Conn).UnaryCall(metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", "bank"), &testgrpc.SimpleRequest{})
			return err == nil
		}},
	} {
		t.Run(name, func(t *testing.T) {
			b := &bank{payments: make(chan string, 10)}
			replica := rig.Given{Home: t.TempDir(), Args: []string{"--app-port", httpApp(t, b.ServeHTTP)}}
			if tt.grpc {
				l, err := net.Listen("tcp", "127.0.0.1:0")
				require.NoError(t, err)
				server := grpc.NewServer()
				testgrpc.RegisterTestServiceServer(server, b)
				go server.Serve(l)
				t.Cleanup(server.Stop)
				replica.Args = []string{"--app-protocol", "grpc", "--app-port", portOf(l.Addr().String())}
			}
			caller, victim := launch(t, "shop", rig.Given{Home: replica.Home, Resources: tt.resources}), start(t, "bank", replica)
			caller.meet().WaitFor("/v1.0/healthz/outbound")
			if !tt.first {
				require.True(t, tt.call(caller))
				require.Empty(t, rig.Next(t, b.payments))
			}
			b.hold.Store(true)
			succeeded := make(chan bool, 1)
			go func() { succeeded <- tt.call(caller) }()
			require.Empty(t, rig.Next(t, b.payments))
			start(t, "bank", replica)
			victim.Kill()
			require.Equal(t, tt.repeated, rig.Next(t, succeeded))
			if tt.repeated {
				require.Equal(t, "true", rig.Next(t, b.payments))
			}
			require.Empty(t, b.payments)
		})
	}
}

// The caller has unused connections to a sidecar that is replaced. No POST is lost, and none counts as repeated.
func TestPostAfterARestart(t *testing.T) {
	t.Parallel()
	b := &bank{payments: make(chan string, 10)}
	replica := rig.Given{Home: t.TempDir(), Args: []string{"--app-port", httpApp(t, b.ServeHTTP)}}
	caller, callee := start(t, "shop", rig.Given{Home: replica.Home}), start(t, "bank", replica)
	pay := func(size int) {
		t.Helper()
		a := caller.Call(http.MethodPost, "/v1.0/invoke/bank/method/pay", strings.Repeat("5", size))
		require.Equal(t, http.StatusOK, a.Status, a.Body)
		require.Empty(t, rig.Next(t, b.payments))
		require.Empty(t, b.payments)
	}
	for _, end := range []func(*sidecar){(*sidecar).stop, func(s *sidecar) { s.Kill() }} {
		for _, size := range []int{1, 100 << 10} {
			pay(1)
			pay(1) // over a direct connection
			end(callee)
			callee = start(t, "bank", replica)
			pay(size)
		}
	}
}
