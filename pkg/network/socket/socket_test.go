package socket_test

import (
	"bytes"
	"errors"
	"io"
	"net"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/nettest"

	"github.com/hyperdapr/dapr/pkg/network/socket"
)

// pair returns the two ends of a connection.
func pair(t *testing.T, network, address string) (client, server net.Conn) {
	t.Helper()
	l, err := net.Listen(network, address)
	require.NoError(t, err)
	defer l.Close()
	client, err = net.Dial(network, l.Addr().String())
	require.NoError(t, err)
	server, err = socket.Listener(l).Accept()
	require.NoError(t, err)
	t.Cleanup(func() { _, _ = client.Close(), server.Close() })
	return socket.Conn(client), server
}

func TestConn(t *testing.T) {
	t.Parallel()
	for _, network := range []string{"tcp", "unix"} {
		t.Run(network, func(t *testing.T) {
			nettest.TestConn(t, func() (client, server net.Conn, stop func(), err error) {
				address := "127.0.0.1:0"
				if network == "unix" {
					address = filepath.Join(t.TempDir(), "s")
				}
				client, server = pair(t, network, address)
				return client, server, func() { _, _ = client.Close(), server.Close() }, nil
			})
		})
	}
}

// Programs look into the errors of connections.
func TestErrors(t *testing.T) {
	t.Parallel()
	client, server := pair(t, "tcp", "127.0.0.1:0")
	require.NoError(t, client.SetReadDeadline(time.Now().Add(-time.Second)))
	_, err := client.Read(make([]byte, 1))
	var timeout net.Error
	require.ErrorAs(t, err, &timeout)
	require.True(t, timeout.Timeout())
	require.EqualError(t, err, "read tcp "+client.LocalAddr().String()+"->"+client.RemoteAddr().String()+": i/o timeout")

	_, err = client.Write([]byte("x"))
	require.NoError(t, err)
	require.NoError(t, server.Close()) // it has not read everything
	_, err = server.Write([]byte("x"))
	require.ErrorIs(t, err, net.ErrClosed)
	require.NoError(t, client.SetReadDeadline(time.Time{}))
	_, err = client.Read(make([]byte, 1))
	require.ErrorIs(t, err, syscall.ECONNRESET)
	require.ErrorContains(t, err, ": read: connection reset by peer")
}

// A slow reader makes the writer wait.
func TestManyBytes(t *testing.T) {
	t.Parallel()
	client, server := pair(t, "tcp", "127.0.0.1:0")
	sent := bytes.Repeat([]byte("0123456789"), 2_000_000)
	written := make(chan error, 1)
	go func() {
		_, err := client.Write(sent)
		written <- errors.Join(err, client.(interface{ CloseWrite() error }).CloseWrite())
	}()
	received, err := io.ReadAll(server)
	require.NoError(t, err)
	require.True(t, bytes.Equal(sent, received))
	require.NoError(t, <-written)
}

func TestTransfersAllocateNothing(t *testing.T) { //nolint:paralleltest // it counts the allocations of the process
	client, server := pair(t, "tcp", "127.0.0.1:0")
	p := make([]byte, 10)
	require.Zero(t, testing.AllocsPerRun(100, func() {
		_, err := client.Write(p)
		if err == nil {
			_, err = io.ReadFull(server, p)
		}
		if err != nil {
			t.Error(err)
		}
	}))
}
