package invoke

import (
	"context"
	"net/http"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestCallOfAVanishedEndpointFails(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	t.Parallel()
	e, err := newEndpoint(Endpoint{BaseURL: serve(t, func(w http.ResponseWriter, _ *http.Request) { servers.Vanish(t, w) })})
	require.NoError(t, err)
	ctx, cancel := context.WithTimeout(t.Context(), eventually.Limit)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, e.base.String(), nil)
	require.NoError(t, err)
	_, err = e.transport.RoundTrip(req)
	require.ErrorIs(t, err, syscall.ETIMEDOUT)
}
