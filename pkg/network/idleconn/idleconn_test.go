package idleconn_test

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/network/idleconn"
)

func TestQuiet(t *testing.T) {
	if !idleconn.Supported {
		t.Skip("not supported on this system")
	}
	for name, disturb := range map[string]func(net.Conn) error{
		"closed": net.Conn.Close,
		"data":   func(c net.Conn) error { _, err := c.Write([]byte("x")); return err },
	} {
		t.Run(name, func(t *testing.T) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			defer l.Close()
			conn, err := net.Dial("tcp", l.Addr().String())
			require.NoError(t, err)
			defer conn.Close()
			other, err := l.Accept()
			require.NoError(t, err)
			defer other.Close()

			checker, err := idleconn.New(conn)
			require.NoError(t, err)
			require.True(t, checker.Quiet())
			require.NoError(t, disturb(other))
			require.Eventually(t, func() bool { return !checker.Quiet() }, time.Minute, time.Millisecond)
		})
	}
	near, far := net.Pipe()
	defer near.Close()
	defer far.Close()
	_, err := idleconn.New(near)
	require.Error(t, err)
}
