package daprd

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	componentsv1 "github.com/dapr/dapr/pkg/proto/components/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/reflection"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/pkg/drivers/pluggable/pluggabletest"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// servePlug serves a pluggable component in this process, and returns the environment of its sidecars.
func servePlug(t *testing.T, server *grpc.Server) []string {
	t.Helper()
	p := newPlug(t)
	l, err := net.Listen("unix", filepath.Join(p.directory, "memory.sock"))
	require.NoError(t, err)
	go func() { _ = server.Serve(l) }() // ends with Stop
	t.Cleanup(server.Stop)
	return p.env()
}

// fullDisk returns an error of a store. The metadata goes into its ErrorInfo. One detail has a type of the store's own.
func fullDisk(t *testing.T, code codes.Code, metadata map[string]string) *status.Status {
	t.Helper()
	s, err := status.New(code, "disk is full").WithDetails(&errdetails.ErrorInfo{Reason: "FULL", Domain: "disks", Metadata: metadata})
	require.NoError(t, err)
	p := s.Proto()
	p.Details = append(p.Details, &anypb.Any{TypeUrl: "type.googleapis.com/disks.Usage", Value: []byte{8, 100}})
	return status.FromProto(p)
}

func TestErrorsOfAPluggableStore(t *testing.T) {
	t.Parallel()
	var failure atomic.Pointer[status.Status]
	server := (&pluggabletest.Component{Folder: t.TempDir()}).Server(grpc.UnaryInterceptor(
		func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
			switch path.Base(info.FullMethod) {
			case "Init", "Features", "MultiMaxSize":
				return handle(ctx, req)
			}
			return nil, failure.Load().Err()
		}))
	s := start(t, "a", rig.Given{
		Resources: component("mine", "state.memory"), Env: servePlug(t, server), Config: configuration("  metrics: {recordErrorCodes: true}\n"),
	})
	s.WaitFor("/v1.0/healthz")
	rich := func(httpStatus string) map[string]string {
		return map[string]string{"kit_error": "true", "http_code": httpStatus, "tag": "DISK_FULL"}
	}

	const info = `{"@type": "type.googleapis.com/google.rpc.ErrorInfo", "reason": "FULL", "domain": "disks"`
	const quoted = ": api error: code = DataLoss desc = disk is full"
	for i, c := range []struct{ method, path, body, code, message, more string }{
		{"GET", "/v1.0/state/mine/a", "", "ERR_STATE_GET", "fail to get a from state store mine" + quoted, ""},
		{"POST", "/v1.0/state/mine", `[{"key": "a"}]`, "ERR_STATE_SAVE", "failed saving state in state store mine" + quoted, ""},
		{"POST", "/v1.0/state/mine", `[{"key": "a"}, {"key": "b"}]`, "ERR_STATE_SAVE", "failed saving state in state store mine" + quoted, ""},
		{"DELETE", "/v1.0/state/mine/a", "", "ERR_STATE_DELETE", "failed deleting state with key a" + quoted, ""},
		{"POST", "/v1.0-alpha1/state/mine/query", "{}", "DISK_FULL", "disk is full", `, "details": [` + info + `, "metadata": null}]`},
		{
			"POST", "/v1.0/state/mine/bulk", `{"keys": ["a"]}`, "ERR_STATE_BULK_GET",
			"failed to get keys from state store mine: disk is full", `, "details": [` + info + `, "metadata": null}]`,
		},
		{
			"POST", "/v1.0/state/mine/transaction", `{"operations": [{"operation": "delete", "request": {"key": "a"}}]}`, "ERR_STATE_TRANSACTION",
			"failed to execute the transaction in state store mine: disk is full", `, "details": [` + info + `, "metadata": null}]`,
		},
	} {
		failure.Store(fullDisk(t, codes.DataLoss, rich(strconv.Itoa(506+i))))
		a := s.Call(c.method, c.path, c.body)
		require.Equal(t, 506+i, a.Status, a.Body)
		require.JSONEq(t, fmt.Sprintf(`{"errorCode": %q, "message": %q%s}`, c.code, c.message, c.more), a.Body)
	}
	metrics, err := rig.Request(s.Client, http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/", s.MetricsPort), "")
	require.NoError(t, err)
	for code, count := range map[string]int{"ERR_STATE_SAVE": 2, "ERR_STATE_GET": 1, "ERR_STATE_DELETE": 1} {
		require.Regexp(t, fmt.Sprintf(`dapr_error_code_total\{.*category="state",error_code="%s"\} %d\n`, code, count), metrics.Body)
	}

	ctx, two := t.Context(), []*commonv1.StateItem{{Key: "a"}, {Key: "b"}}
	errorOf := func(_ any, err error) error { return err }
	for code := codes.Canceled; code <= codes.Unauthenticated; code++ {
		if code == codes.Unimplemented { // the sidecar replaces bulk operations by single ones
			continue
		}
		failure.Store(fullDisk(t, code, rich("507")))
		for name, err := range map[string]error{
			"get":         errorOf(s.GetState(ctx, &runtimev1.GetStateRequest{StoreName: "mine", Key: "a"})),
			"bulk get":    errorOf(s.GetBulkState(ctx, &runtimev1.GetBulkStateRequest{StoreName: "mine", Keys: []string{"a"}})),
			"save":        errorOf(s.SaveState(ctx, &runtimev1.SaveStateRequest{StoreName: "mine", States: two[:1]})),
			"bulk save":   errorOf(s.SaveState(ctx, &runtimev1.SaveStateRequest{StoreName: "mine", States: two})),
			"delete":      errorOf(s.DeleteState(ctx, &runtimev1.DeleteStateRequest{StoreName: "mine", Key: "a"})),
			"bulk delete": errorOf(s.DeleteBulkState(ctx, &runtimev1.DeleteBulkStateRequest{StoreName: "mine", States: two})),
			"query":       errorOf(s.QueryStateAlpha1(ctx, &runtimev1.QueryStateRequest{StoreName: "mine", Query: "{}"})),
			"transaction": errorOf(s.ExecuteStateTransaction(ctx, &runtimev1.ExecuteStateTransactionRequest{
				StoreName: "mine", Operations: []*runtimev1.TransactionalStateOperation{{OperationType: "delete", Request: two[0]}},
			})),
		} {
			require.True(t, proto.Equal(fullDisk(t, code, nil).Proto(), status.Convert(err).Proto()), "%s with %s: %v", name, code, err)
		}
	}

	for _, unusable := range []string{"", "204", "1000", "many"} {
		failure.Store(fullDisk(t, codes.ResourceExhausted, rich(unusable)))
		require.Equal(t, http.StatusTooManyRequests, s.Call(http.MethodGet, "/v1.0/state/mine/a", "").Status, unusable)
	}
	failure.Store(fullDisk(t, codes.NotFound, nil))
	require.Equal(t, http.StatusInternalServerError, s.Call(http.MethodGet, "/v1.0/state/mine/a", "").Status, "the error is not marked as rich")

	conflict, err := fullDisk(t, codes.FailedPrecondition, rich("507")).WithDetails(&errdetails.BadRequest_FieldViolation{Field: "etag"})
	require.NoError(t, err)
	failure.Store(conflict)
	require.Equal(t, http.StatusConflict, s.Call(http.MethodPost, "/v1.0/state/mine", `[{"key": "a", "etag": "1"}]`).Status)
}

// asker is an input binding that sends its events one by one, and keeps the acknowledgements.
type asker struct {
	componentsv1.UnimplementedInputBindingServer
	events   []string
	responds chan *componentsv1.ReadRequest
}

func (*asker) Init(context.Context, *componentsv1.InputBindingInitRequest) (*componentsv1.InputBindingInitResponse, error) {
	return new(componentsv1.InputBindingInitResponse), nil
}

func (a *asker) Read(stream componentsv1.InputBinding_ReadServer) error {
	for _, event := range a.events {
		if err := stream.Send(&componentsv1.ReadResponse{Data: []byte(event)}); err != nil {
			return err
		}
		response, err := stream.Recv()
		if err != nil {
			return err
		}
		a.responds <- response
	}
	_, _ = stream.Recv() // waits until the sidecar ends the stream
	return nil
}

func TestAnswersReachAPluggableBinding(t *testing.T) {
	t.Parallel()
	ports := map[string]string{
		"http": httpApp(t, func(w http.ResponseWriter, r *http.Request) {
			event, _ := io.ReadAll(r.Body)
			if string(event) == "pears" {
				http.Error(w, "sold out \xff"+strings.Repeat("!", 5000), http.StatusConflict)
				return
			}
			fmt.Fprintf(w, "3 %s", event)
		}),
		"grpc": grpcApp(t, &callbacks{}, grpc.UnaryInterceptor(func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
			event, ok := req.(*runtimev1.BindingEventRequest)
			switch {
			case !ok:
				return handle(ctx, req)
			case string(event.GetData()) == "pears":
				return nil, status.Error(codes.Aborted, "sold out")
			}
			return &runtimev1.BindingEventResponse{Data: append([]byte("3 "), event.GetData()...)}, nil
		})),
	}
	for protocol, reason := range map[string]string{"http": `with 409: "sold out \xff!!!`, "grpc": "code = Aborted desc = sold out"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			plug, server := &asker{events: []string{"apples", "pears"}, responds: make(chan *componentsv1.ReadRequest, 2)}, grpc.NewServer()
			componentsv1.RegisterInputBindingServer(server, plug)
			reflection.Register(server)
			start(t, "a", rig.Given{
				Resources: component("stock", "bindings.memory", "direction=input"), Env: servePlug(t, server),
				Args: []string{"--app-port", ports[protocol], "--app-protocol", protocol},
			})
			response := rig.Next(t, plug.responds)
			require.Equal(t, "3 apples", string(response.GetResponseData()))
			require.Nil(t, response.GetResponseError())
			message := rig.Next(t, plug.responds).GetResponseError().GetMessage()
			require.Contains(t, message, reason)
			require.Less(t, len(message), 1200)
		})
	}
}
