package freeport

import (
	"net"
	"strconv"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

func TestOverlappingListenersAreRefused(t *testing.T) {
	// With this option, Linux allows overlapping addresses as macOS and Windows do.
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1) })
	}}
	listen := func(network, address string) (net.Listener, error) {
		return config.Listen(t.Context(), network, address)
	}
	for _, tc := range []struct {
		goos, app, own string
		want           error
	}{
		{"darwin", "", "127.0.0.1", ErrInUse},
		{"windows", "0.0.0.0", "localhost", ErrInUse},
		{"darwin", "", "::1", ErrInUse},
		{"windows", "127.0.0.1", "", ErrInUse},
		{"darwin", "::1", "0.0.0.0", ErrInUse},
		{"darwin", "127.0.0.1", "::1", nil}, // a sidecar listens on both
		{"linux", "", "127.0.0.1", nil},     // left to the kernel
	} {
		app, err := listenAlone(tc.goos, listen, "tcp", net.JoinHostPort(tc.app, "0"))
		require.NoError(t, err)
		defer app.Close()
		own, err := listenAlone(tc.goos, listen, "tcp", net.JoinHostPort(tc.own, strconv.Itoa(Port(app))))
		require.ErrorIs(t, err, tc.want, "%+v", tc)
		if err == nil {
			require.True(t, Answers(own.Addr().String()))
			require.NoError(t, own.Close())
		}
	}
}
