package invoke

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	testgrpc "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

func TestACallPassesOverTheAppThatHasTakenOverAnAddress(t *testing.T) {
	dir, taken := t.TempDir(), listen(t)
	startOn(t, taken, true, dir, "users", withApp(t, app.HTTP, serve(t, mirror)))
	start(t, dir, "web", withApp(t, app.HTTP, serve(t, mirror)))
	start(t, dir, "rpc", withApp(t, app.GRPC, serveTestService(t, identityApp{})))
	for _, id := range []string{"web", "rpc", "gone"} {
		stale, err := instances.Register(dir, instances.Instance{AppID: id, PID: int(pids.Add(1)), Address: taken.Addr().String()})
		require.NoError(t, err)
		defer stale.Close()
	}
	caller := start(t, dir, "caller")
	for range 4 {
		resp, body := call(t, http.MethodPost, caller.url+"/v1.0/invoke/web/method/m", "order")
		require.Equal(t, "web", resp.Header.Get("Got-Dapr-Callee-App-Id"), body)

		ctx := metadata.AppendToOutgoingContext(t.Context(), appIDHeader, "rpc")
		_, err := testgrpc.NewTestServiceClient(caller.api).UnaryCall(ctx, &testgrpc.SimpleRequest{})
		require.NoError(t, err)
	}
	_, body := call(t, http.MethodPost, caller.url+"/v1.0/invoke/gone/method/m", "order")
	require.Contains(t, body, "has found the sidecar of users")
}
