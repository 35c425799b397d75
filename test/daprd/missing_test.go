package daprd

import (
	"encoding/json"
	"io"
	"net/http"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

func TestErrorsNameMissingBlocks(t *testing.T) {
	t.Parallel()
	s := start(t, "a", given{args: []string{"--app-port", httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "the app: "+r.URL.Path)
	})}})
	for _, tt := range []struct{ method, path, block string }{
		{"POST", "/v1.0-beta1/workflows/dapr/w/start", "workflow"},
	} {
		a := s.call(tt.method, tt.path, "{}")
		require.Equal(t, http.StatusNotImplemented, a.status, "%s: %s", tt.path, a.body)
		var body struct{ ErrorCode, Message string }
		require.NoError(t, json.Unmarshal([]byte(a.body), &body))
		require.Equal(t, "ERR_NOT_IMPLEMENTED", body.ErrorCode)
		require.Equal(t, `the building block "`+tt.block+`" is not available yet`, body.Message)
	}

	// Other paths and calls of apps are not affected.
	for _, path := range []string{"/lock/store", "/v1.0/locker", "/v1.0"} {
		require.Equal(t, http.StatusNotFound, s.call("POST", path, "").status, path)
	}
	require.Equal(t, "the app: /v1.0/workflows/x", s.call("POST", "/v1.0/workflows/x", "", "dapr-app-id: a").body)

	_, err := s.StartWorkflowBeta1(t.Context(), &runtimev1.StartWorkflowRequest{})
	require.Equal(t, codes.Unimplemented, status.Code(err))
	require.Equal(t, "method StartWorkflowBeta1 is not available yet", status.Convert(err).Message())
}

func TestEveryMethodAnswersOrSaysThatItIsNotAvailable(t *testing.T) {
	t.Parallel()
	require.NotContains(t, availableMethods(start(t, "a", given{})), "StartWorkflowBeta1")
}

// availableMethods returns the methods of the Dapr service that do not answer that they are not available yet.
func availableMethods(s *sidecar) (names []string) {
	s.t.Helper()
	desc := runtimev1.Dapr_ServiceDesc
	try := func(name string, stream grpc.StreamDesc) {
		call, err := s.conn.NewStream(s.t.Context(), &stream, "/"+desc.ServiceName+"/"+name)
		require.NoError(s.t, err)
		_ = call.SendMsg(&emptypb.Empty{}) // RecvMsg returns the error
		_ = call.CloseSend()
		if err := call.RecvMsg(&emptypb.Empty{}); status.Code(err) == codes.Unimplemented {
			require.Equal(s.t, "method "+name+" is not available yet", status.Convert(err).Message())
			return
		}
		names = append(names, name)
	}
	for _, m := range desc.Methods {
		if m.MethodName != "Shutdown" {
			try(m.MethodName, grpc.StreamDesc{})
		}
	}
	for _, m := range desc.Streams {
		try(m.StreamName, m)
	}
	return names
}
