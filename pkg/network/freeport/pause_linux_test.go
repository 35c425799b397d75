package freeport_test

import (
	"net"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// connect makes a connection to the listener. The server closes it first, so the kernel remembers it.
func connect(t *testing.T, l net.Listener) {
	t.Helper()
	client, err := net.Dial(l.Addr().Network(), l.Addr().String())
	require.NoError(t, err)
	defer client.Close()
	server, err := l.Accept()
	require.NoError(t, err)
	require.NoError(t, server.Close())
}

func TestPausedPortStaysReserved(t *testing.T) {
	for _, host := range []string{"127.0.0.1", "::1", ""} {
		t.Run(host, func(t *testing.T) {
			address := net.JoinHostPort(host, servers.FreePort(t))
			l, err := net.Listen("tcp", address)
			if err != nil && host == "::1" {
				t.Skip("no IPv6 on this machine")
			}
			require.NoError(t, err)
			connect(t, l)

			paused, err := freeport.Pause(l)
			require.NoError(t, err)
			_, err = net.Dial("tcp", address)
			require.ErrorIs(t, err, syscall.ECONNREFUSED)
			_, err = net.Listen("tcp", address)
			require.ErrorIs(t, err, syscall.EADDRINUSE)

			l, err = paused.Resume()
			require.NoError(t, err)
			require.Equal(t, paused.Addr(), l.Addr())
			connect(t, l)

			paused, err = freeport.Pause(l)
			require.NoError(t, err)
			require.NoError(t, paused.Close())
			l, err = net.Listen("tcp", address)
			require.NoError(t, err, "Close frees the port")
			require.NoError(t, l.Close())
		})
	}
}

func TestPauseUnixSocket(t *testing.T) {
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "s"))
	require.NoError(t, err)
	paused, err := freeport.Pause(l)
	require.NoError(t, err)
	l, err = paused.Resume()
	require.NoError(t, err)
	defer l.Close()
	connect(t, l)
}
