package daprd

import (
	"io"
	"net/http"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

func TestPathsOfWorkflowsYieldToApps(t *testing.T) {
	t.Parallel()
	s := start(t, "a", rig.Given{Args: []string{"--app-port", httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "the app: "+r.URL.Path)
	})}})
	for _, path := range []string{"/lock/store", "/v1.0/locker", "/v1.0"} {
		require.Equal(t, http.StatusNotFound, s.Call("POST", path, "").Status, path)
	}
	for _, path := range []string{"/v1.0/workflows/x", "/v1.0/workflows/dapr/w/start"} {
		require.Equal(t, "the app: "+path, s.Call("POST", path, "", "dapr-app-id: a").Body)
	}
}

func TestEveryMethodAnswers(t *testing.T) {
	t.Parallel()
	desc := runtimev1.Dapr_ServiceDesc
	require.Len(t, availableMethods(start(t, "a", rig.Given{})), len(desc.Methods)+len(desc.Streams)-1, "all but Shutdown")
}

// availableMethods returns the methods of the Dapr service that do not respond that they are not available yet.
func availableMethods(s *sidecar) (names []string) {
	s.T.Helper()
	desc := runtimev1.Dapr_ServiceDesc
	try := func(name string, stream grpc.StreamDesc) {
		call, err := s.Conn.NewStream(s.T.Context(), &stream, "/"+desc.ServiceName+"/"+name)
		require.NoError(s.T, err)
		_ = call.SendMsg(&emptypb.Empty{}) // RecvMsg returns the error
		_ = call.CloseSend()
		if err := call.RecvMsg(&emptypb.Empty{}); status.Code(err) == codes.Unimplemented {
			require.Equal(s.T, "method "+name+" is not available yet", status.Convert(err).Message())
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
