package peer

import (
	"context"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

func TestUpgradeOfASidecarWithoutUpgrades(t *testing.T) {
	c := client(t)
	to := serveHandler(t, func(_ context.Context, r *app.Request) (*app.Response, error) {
		return &app.Response{Status: http.StatusOK, Header: http.Header{}, Data: []byte("plain" + r.Header.Get("Upgrade"))}, nil
	})
	req := request(t, http.MethodGet, nil, 0)
	req.Upgrade = "other"
	resp, err := c.Invoke(t.Context(), to, req)
	require.NoError(t, err)
	require.Equal(t, "plain", read(t, resp))

	req.Upgrade = "WebSocket"
	_, err = c.Invoke(t.Context(), to, req)
	require.Equal(t, codes.Unimplemented, status.Code(err))
	require.ErrorContains(t, err, "does not support WebSockets")
	require.Zero(t, c.pool.conns[to].calls.Load())
}
