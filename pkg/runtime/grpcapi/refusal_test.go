package grpcapi_test

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/apifilter"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing/spantest"
	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
)

// refusing has handlers whose result depends on the key.
type refusing struct {
	runtimev1.UnimplementedDaprServer
}

func (refusing) GetState(_ context.Context, r *runtimev1.GetStateRequest) (*runtimev1.GetStateResponse, error) {
	return &runtimev1.GetStateResponse{}, map[string]error{
		"bad":      apierror.New("ERR_TEST", 400, codes.InvalidArgument, "bad URL postgres://me:swordfish@db"),
		"conflict": apierror.New("ERR_TEST", 409, codes.Aborted, "other ETag"),
	}[r.GetKey()]
}

func (refusing) EncryptAlpha1(stream runtimev1.Dapr_EncryptAlpha1Server) error {
	_, _ = stream.Recv()
	return status.Error(codes.InvalidArgument, "no key name")
}

// serveRefusing starts a server with a guard of each kind, and returns a function that calls it.
func serveRefusing(t *testing.T, o grpcapi.Options) (call func(method, token string, request proto.Message)) {
	t.Helper()
	o.Token, o.MaxMessage, o.ExplainLimit = "hunter2", 100, true
	o.Methods = []grpcapi.Methods{
		{Group: "state", Server: refusing{}, Names: []string{"GetState"}},
		{Group: "crypto", Server: refusing{}, Names: []string{"EncryptAlpha1"}},
		{Group: "secrets", Server: refusing{}, Names: []string{"GetSecret"}},
	}
	o.Unknown = func(any, grpc.ServerStream) error { return status.Error(codes.InvalidArgument, "the app's own") }
	o.Filter = apifilter.Filter{Denied: []apifilter.Rule{{Name: "secrets", Version: "v1", Protocol: "grpc"}}}
	listener, ended := bufconn.Listen(1<<16), make(chan error)
	go func() { ended <- grpcapi.New(o).Serve(t.Context(), listener) }()
	conn, err := grpc.NewClient("passthrough:///sidecar", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	require.NoError(t, err)
	t.Cleanup(func() {
		conn.Close()
		<-ended
	})
	return func(method, token string, request proto.Message) {
		if !strings.HasPrefix(method, "/") {
			method = "/dapr.proto.runtime.v1.Dapr/" + method
		}
		_ = conn.Invoke(metadata.AppendToOutgoingContext(t.Context(), "dapr-api-token", token), method, request, new(emptypb.Empty))
	}
}

func getState(key string) proto.Message {
	return &runtimev1.GetStateRequest{StoreName: "docs", Key: key}
}

var refusedCalls = map[string]struct {
	method, token string
	request       proto.Message
	// span is a part of the span's error. symptom has the operation and the component, or is "" for none.
	span, symptom string
}{
	"a handler":     {"GetState", "hunter2", getState("bad"), "postgres://me:***@db", "GetState docs"},
	"the token":     {"GetState", "swordfish", getState("a"), "invalid api token", "GetState docs"},
	"the size":      {"GetState", "hunter2", getState(strings.Repeat("k", 200)), "--max-body-size", "GetState docs"},
	"the API lists": {"GetSecret", "hunter2", &runtimev1.GetSecretRequest{StoreName: "other"}, "API lists", "GetSecret "},
	"a stream": {
		"EncryptAlpha1", "hunter2", &runtimev1.EncryptRequest{Options: &runtimev1.EncryptRequestOptions{ComponentName: "docs"}}, "no key name", "EncryptAlpha1 docs",
	},
	"the token for an app": {"/shop.Orders/Get", "swordfish", getState("a"), "invalid api token", "gRPC proxying "},
	"a conflict":           {"GetState", "hunter2", getState("conflict"), "other ETag", ""},
	"the called app":       {"/shop.Orders/Get", "hunter2", getState("a"), "the app's own", ""},
}

func TestASpanSaysWhyItsCallFailed(t *testing.T) {
	for name, tt := range refusedCalls {
		t.Run(name, func(t *testing.T) {
			_, tracer, finish := spantest.Start(t, false)
			serveRefusing(t, grpcapi.Options{Settings: grpcapi.Settings{Tracer: tracer}})(tt.method, tt.token, tt.request)
			spans := finish()
			require.Len(t, spans, 1)
			assert.Contains(t, spans[0].Tags[zipkin.ErrorTag], tt.span)
			assert.NotRegexp(t, "swordfish|hunter2", spans[0].Tags)
		})
	}
}

func TestRefusalsAreASymptomUntilACallWorks(t *testing.T) {
	for name, tt := range refusedCalls {
		synctest.Test(t, func(t *testing.T) {
			symptoms := diagnostics.New(slog.New(slog.DiscardHandler))
			symptoms.SetComponents(map[string]bool{"docs": true})
			list := func() (all string) {
				for _, s := range symptoms.Report(t.Context()).Symptoms {
					all += s.Reason + " " + s.Name
				}
				return all
			}
			call := serveRefusing(t, grpcapi.Options{Symptoms: symptoms})
			for range 3 {
				call(tt.method, tt.token, tt.request)
				time.Sleep(symptom.Patience / 2)
			}
			assert.Equal(t, tt.symptom, list(), name)
			call("GetState", "hunter2", getState("a"))
			assert.Equal(t, strings.TrimPrefix(tt.symptom, "GetState docs"), list(), name)
		})
	}
}
