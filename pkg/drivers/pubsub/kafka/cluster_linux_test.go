package kafka

import (
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func settingsWith(t *testing.T, name, value string) *settings {
	t.Helper()
	s, err := readSettings(map[string]string{"brokers": "unused", name: value}, telemetry.ForDriver(telemetry.Discard()))
	require.NoError(t, err)
	return s
}

// dialSilent returns a connection whose other end reads nothing.
func dialSilent(t *testing.T, s *settings) *connection {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	conn, err := newDialer(s, nil).dial(t.Context(), "tcp", listener.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn.(*connection)
}

// Settings of pubsub.kafka and bindings.kafka: writeTimeout.
func TestWriteTimeout(t *testing.T) {
	conn := dialSilent(t, settingsWith(t, "writeTimeout", "50ms"))
	require.NoError(t, conn.SetWriteDeadline(time.Now().Add(time.Hour)))
	var err error
	for block := make([]byte, 1<<20); err == nil; {
		_, err = conn.Write(block)
	}
	require.ErrorIs(t, err, os.ErrDeadlineExceeded)
}

// Settings of pubsub.kafka and bindings.kafka: clientConnectionKeepAliveInterval.
func TestKeepAliveInterval(t *testing.T) {
	raw, err := dialSilent(t, settingsWith(t, "clientConnectionKeepAliveInterval", "77s")).Conn.(*net.TCPConn).SyscallConn()
	require.NoError(t, err)
	require.NoError(t, raw.Control(func(fd uintptr) {
		seconds, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_KEEPIDLE)
		require.NoError(t, err)
		require.Equal(t, 77, seconds)
	}))
}

// Settings of pubsub.kafka and bindings.kafka: consumeRetryInterval.
func TestRetryPause(t *testing.T) {
	for value, want := range map[string]time.Duration{"7": 7 * time.Millisecond, "3ms": 3 * time.Millisecond, "1m": time.Minute} {
		m := &member{settings: settingsWith(t, "consumeRetryInterval", value)}
		require.Equal(t, want, m.retryPause(1))
		require.LessOrEqual(t, m.retryPause(1000), max(want, longestRetryPause))
	}
}
