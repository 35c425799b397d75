package peer

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestACallOfASilentSidecarEnds(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	for name, wantGRPC := range map[string]bool{"gRPC": true, "direct": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			response := handler(func(ctx context.Context, _ *app.Request) (*app.Response, error) {
				if _, overGRPC := grpc.Method(ctx); overGRPC != wantGRPC {
					return &app.Response{Status: http.StatusAccepted, Header: http.Header{}}, nil
				}
				return &app.Response{Status: http.StatusOK, Header: http.Header{}}, nil
			})
			direct := NewDirectServer(response, DirectOptions{MaxMessage: 100 << 10})
			to := serve(t, func(r grpc.ServiceRegistrar) { Register(r, response, 100<<10, !wantGRPC) }, append(ServerOptions(), grpc.Creds(direct.Credentials(nil)))...)
			t.Cleanup(func() { _ = direct.Shutdown(time.Second) }) // the forgotten connections never end
			cable := servers.NewCable(t, to.Address)
			to.Address = cable.Address
			c := client(t)
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
			defer cancel()
			works := func() bool {
				resp, err := c.Invoke(ctx, to, request(t, "GET", nil, 0))
				return err == nil && read(t, resp) == "" && resp.Status == http.StatusOK
			}
			eventually.True(t, works, "a call takes the way of this test")

			cable.Forget(t)
			_, err := c.Invoke(ctx, to, request(t, "GET", nil, 0))
			require.Equal(t, codes.Unavailable, status.Code(err), err)
			eventually.True(t, works, "the client connects again")
		})
	}
}
