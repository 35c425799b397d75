package daprd

import (
	"io"
	"net/http"
	"syscall"
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// follow subscribes to all items of the store over gRPC.
func (s *sidecar) follow(store string) grpc.ServerStreamingClient[runtimev1.SubscribeConfigurationResponse] {
	s.T.Helper()
	stream, err := s.SubscribeConfiguration(s.T.Context(), &runtimev1.SubscribeConfigurationRequest{StoreName: store})
	require.NoError(s.T, err)
	first, err := stream.Recv()
	require.NoError(s.T, err)
	require.NotEmpty(s.T, first.GetId())
	return stream
}

func TestSubscriptionsOutliveReloads(t *testing.T) {
	t.Parallel()
	old, replacement := servers.Redis(t), servers.Redis(t)
	setItems(t, replacement, "colour", "of the replacement")
	calls := make(chan string, 10)
	app := httpApp(t, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		calls <- r.URL.Path + " " + string(body)
	})
	s := start(t, "a", rig.Given{Resources: component("settings", "configuration.redis", "redisHost="+old), Args: []string{"--app-port", app}})
	s.write("other.yaml", component("other", "configuration.redis", "redisHost="+old))
	s.WaitLog("Component loaded: other")
	stream, other := s.follow("settings"), s.follow("other")
	require.Equal(t, http.StatusOK, s.Call(http.MethodGet, "/v1.0/configuration/settings/subscribe?key=colour", "").Status)
	changed := func(value string) {
		t.Helper()
		in, err := stream.Recv()
		require.NoError(t, err)
		require.Equal(t, value, in.GetItems()["colour"].GetValue())
		require.Contains(t, rig.Next(t, calls), `"items":{"colour":{"value":"`+value+`"}}`)
	}
	setItems(t, old, "colour", "old")
	changed("old")
	s.write("resources.yaml", component("settings", "configuration.redis", "redisHost="+replacement))
	changed("of the replacement")
	setItems(t, replacement, "colour", "new")
	changed("new")

	s.write("other.yaml", "")
	for {
		if _, err := other.Recv(); err != nil { // after the change of colour
			require.Equal(t, codes.InvalidArgument, status.Code(err), err)
			require.ErrorContains(t, err, "configuration store other not found")
			break
		}
	}

	s.Signal(syscall.SIGTERM)
	_, err := stream.Recv()
	require.Equal(t, codes.Unavailable, status.Code(err), err)
	require.Zero(t, s.Wait())
	s.leftNothing()
}
