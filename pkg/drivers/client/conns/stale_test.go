package conns_test

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/client/conns"
)

// connect returns a connection to a server that responds to each byte after that many seconds.
func connect(t *testing.T) net.Conn {
	t.Helper()
	client, server := net.Pipe()
	t.Cleanup(func() { client.Close() })
	go func() {
		for seconds := []byte{0}; ; server.Write(seconds) {
			if _, err := server.Read(seconds); err != nil {
				return
			}
			select {
			case <-time.After(time.Duration(seconds[0]) * time.Second):
			case <-t.Context().Done():
			}
		}
	}()
	return client
}

func ask(conn net.Conn, seconds byte) error {
	if _, err := conn.Write([]byte{seconds}); err != nil {
		return err
	}
	_, err := io.ReadFull(conn, []byte{0})
	return err
}

func stale(conn net.Conn) bool {
	_, err := conn.(syscall.Conn).SyscallConn()
	return errors.Is(err, conns.ErrStale)
}

func TestGroup(t *testing.T) {
	t.Parallel()
	var g conns.Group
	add := func() net.Conn {
		time.Sleep(20 * time.Millisecond) // the clock of Windows is coarse
		return g.Add(connect(t))
	}
	giveUp := func(conn net.Conn, after time.Duration) {
		require.NoError(t, conn.SetDeadline(time.Now().Add(after)))
		require.Error(t, ask(conn, 100))
	}
	idle, busy := add(), add()
	giveUp(add(), time.Millisecond)
	require.False(t, stale(idle), "a caller that leaves early says nothing about the server")

	giveUp(add(), 1100*time.Millisecond)
	require.NoError(t, ask(busy, 0))
	fresh := add()
	require.Equal(t, []bool{true, false, false}, []bool{stale(idle), stale(busy), stale(fresh)})

	time.Sleep(20 * time.Millisecond)
	g.Retire()
	require.NoError(t, ask(busy, 0), "a running request goes on")
	require.Equal(t, []bool{true, true, false}, []bool{stale(busy), stale(fresh), stale(add())})
}

func TestLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit, hangs = 4 * time.Second, "the server has not responded within 4s"
		require.ErrorContains(t, ask(conns.LimitFirstAnswer(connect(t), limit), 5), hangs)
		first, all := conns.LimitFirstAnswer(connect(t), limit), conns.LimitAnswers(connect(t), limit)
		for range 2 {
			require.NoError(t, errors.Join(ask(first, 3), ask(all, 3)))
			time.Sleep(time.Hour)
		}
		require.NoError(t, ask(first, 100))
		require.ErrorContains(t, ask(all, 5), hangs)
	})
}
