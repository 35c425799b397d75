package invoke

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// flakyApp counts its calls. They fail, except the one that the request numbers.
type flakyApp struct {
	testgrpc.UnimplementedTestServiceServer
	calls atomic.Int32
}

func (a *flakyApp) UnaryCall(ctx context.Context, in *testgrpc.SimpleRequest) (*testgrpc.SimpleResponse, error) {
	n := a.calls.Add(1)
	if in.GetFillUsername() {
		if err := grpc.SendHeader(ctx, metadata.Pairs("x-begun", "1")); err != nil {
			return nil, err
		}
	}
	if in.GetResponseSize() == n {
		return &testgrpc.SimpleResponse{Payload: in.GetPayload()}, nil
	}
	return nil, status.Errorf(codes.Code(in.GetResponseStatus().GetCode()), "call %d", n)
}

func (a *flakyApp) FullDuplexCall(stream testgrpc.TestService_FullDuplexCallServer) error {
	a.calls.Add(1)
	if _, err := stream.Recv(); err != nil {
		return err
	}
	return status.Error(codes.Aborted, "no")
}

func serveTestService(t *testing.T, s testgrpc.TestServiceServer) (address string) {
	t.Helper()
	l := listen(t)
	server := grpc.NewServer()
	testgrpc.RegisterTestServiceServer(server, s)
	go func() { _ = server.Serve(l) }()
	t.Cleanup(server.Stop)
	return l.Addr().String()
}

// withRules gives a stack the policies of a Resiliency with this spec.
func withRules(t *testing.T, spec string) func(*Options) {
	t.Helper()
	declared, err := resource.Parse("r.yaml", []byte("apiVersion: dapr.io/v1alpha1\nkind: Resiliency\nmetadata: {name: r}\nspec: "+spec))
	require.NoError(t, err)
	rules := resiliency.NewRules("", telemetry.NewMetrics(""), telemetry.Discard())
	require.NoError(t, rules.Apply(t.Context(), &resource.Settings{Resources: declared}))
	return func(o *Options) { o.Rules = rules }
}

func TestDeclaredRetriesOfProxiedCalls(t *testing.T) {
	callee := new(flakyApp)
	address := serveTestService(t, callee)
	withRules := withRules(t, `{policies: {
		retries: {DefaultAppRetryPolicy: {duration: 1ms, maxRetries: 2, matching: {gRPCStatusCodes: "10"}}}, timeouts: {DefaultAppTimeoutPolicy: 1ms}}}`)
	dir := t.TempDir()
	start(t, dir, "other", withApp(t, app.GRPC, address), withRules)
	client := testgrpc.NewTestServiceClient(start(t, dir, "caller", withApp(t, app.GRPC, address), withRules).api)

	body := strings.Repeat("x", 1000)
	for _, id := range []string{"other", "caller"} {
		ctx := metadata.AppendToOutgoingContext(t.Context(), "dapr-app-id", id)
		for name, tt := range map[string]struct {
			succeeds int // the number of the call that succeeds
			code     codes.Code
			size     int
			begins   bool // the response has a header before it fails
			calls    int
		}{
			"the last attempt's status":    {code: codes.Aborted, calls: 3},
			"the request is sent again":    {code: codes.Aborted, succeeds: 2, calls: 2},
			"another status":               {code: codes.NotFound, calls: 1},
			"a large request":              {code: codes.Aborted, size: 40, calls: 3},
			"after the response has begun": {code: codes.Aborted, begins: true, calls: 1},
		} {
			t.Run(id+"/"+name, func(t *testing.T) {
				callee.calls.Store(0)
				resp, err := client.UnaryCall(ctx, &testgrpc.SimpleRequest{
					Payload:      &testgrpc.Payload{Body: []byte(strings.Repeat(body, max(tt.size, 1)))},
					ResponseSize: int32(tt.succeeds), ResponseStatus: &testgrpc.EchoStatus{Code: int32(tt.code)}, FillUsername: tt.begins,
				})
				if tt.succeeds > 0 {
					require.NoError(t, err)
					require.Equal(t, body, string(resp.GetPayload().GetBody()))
				} else {
					require.Equal(t, tt.code, status.Code(err))
				}
				require.EqualValues(t, tt.calls, callee.calls.Load())
			})
		}
		t.Run(id+"/a stream", func(t *testing.T) {
			callee.calls.Store(0)
			stream, err := client.FullDuplexCall(ctx)
			require.NoError(t, err)
			require.NoError(t, stream.Send(&testgrpc.StreamingOutputCallRequest{}))
			_, err = stream.Recv()
			require.Equal(t, codes.Aborted, status.Code(err))
			require.EqualValues(t, 1, callee.calls.Load())
		})
	}
}
