package app_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

func TestATakenPortCountsAsClosed(t *testing.T) {
	var connections atomic.Int32
	other := httptest.NewUnstartedServer(http.NotFoundHandler())
	other.Config.ConnState = func(net.Conn, http.ConnState) { connections.Add(1) }
	other.Start()
	defer other.Close()
	for _, protocol := range []app.Protocol{app.HTTP, app.HTTPS, app.H2C, app.GRPC, app.GRPCS} {
		c, err := app.New(app.Options{Protocol: protocol, Port: other.Listener.Addr().(*net.TCPAddr).Port, PortIsTaken: func() bool { return true }})
		require.NoError(t, err)
		_, err = c.Invoke(t.Context(), &app.Request{Path: "orders", Header: http.Header{}})
		require.ErrorIs(t, err, app.ErrNotListening, protocol)
		require.ErrorContains(t, err, "DAPR_APP_PORT_CHECK=false", protocol)
		require.NoError(t, c.Close())
	}
	require.Zero(t, connections.Load())
}
