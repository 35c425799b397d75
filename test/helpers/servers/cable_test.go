package servers_test

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestACableTellsAPipelineFromSingleRequests(t *testing.T) {
	echo, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer echo.Close()
	go func() {
		if conn, err := echo.Accept(); err == nil {
			defer conn.Close()
			_, _ = io.Copy(conn, conn)
		}
	}()
	cable := servers.NewCable(t, echo.Addr().String())
	conn, err := net.Dial("tcp", cable.Address)
	require.NoError(t, err)
	exchange := func(requests int) {
		for range requests {
			_, err := conn.Write([]byte{1})
			require.NoError(t, err)
		}
		_, err := io.ReadFull(conn, make([]byte, requests))
		require.NoError(t, err)
	}
	require.Equal(t, 5, cable.RoundTrips(func() {
		for range 5 {
			exchange(1)
		}
	}))
	require.Equal(t, 5, cable.Requests())
	require.Less(t, cable.RoundTrips(func() { exchange(500) }), 50)
	require.Equal(t, 1, cable.Connections())
	require.NoError(t, conn.Close())
	require.Eventually(t, func() bool { return cable.Connections() == 0 }, time.Minute, time.Millisecond)
}
