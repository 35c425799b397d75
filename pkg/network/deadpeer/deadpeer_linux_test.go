package deadpeer_test

import (
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func connect(t *testing.T) (dialed, accepted net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.2:0") // the client has 127.0.0.1, as if on another host
	require.NoError(t, err)
	defer l.Close()
	dialed, err = deadpeer.Dial(t.Context(), "tcp", l.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { _ = dialed.Close() })
	accepted, err = deadpeer.Listener(l).Accept()
	require.NoError(t, err)
	t.Cleanup(func() { _ = accepted.Close() })
	return dialed, accepted
}

func read(t *testing.T, conn net.Conn, patience time.Duration) error {
	t.Helper()
	require.NoError(t, conn.SetReadDeadline(time.Now().Add(patience)))
	_, err := conn.Read(make([]byte, 1))
	return err
}

func TestSilentEndFailsAndStoppedEndDoesNot(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	waiting, _ := connect(t) // the other end never reads, as at a breakpoint
	_, err := waiting.Write([]byte("request"))
	require.NoError(t, err)
	sender, stopped := connect(t)
	const moreThanAllBuffers = 32 << 20
	go func() { _, _ = sender.Write(make([]byte, moreThanAllBuffers)) }()

	var abandoned []net.Conn
	for _, writes := range []bool{false, true} {
		client, goneServer := connect(t)
		goneClient, server := connect(t)
		servers.Silence(t, goneServer)
		servers.Silence(t, goneClient)
		for _, conn := range []net.Conn{client, server} {
			if writes {
				_, err := conn.Write([]byte("request"))
				require.NoError(t, err)
			}
			abandoned = append(abandoned, conn)
		}
	}
	for i, conn := range abandoned {
		require.ErrorIs(t, read(t, conn, 4*deadpeer.Limit), syscall.ETIMEDOUT, "connection %d", i)
	}
	require.ErrorIs(t, read(t, waiting, deadpeer.PingAfter), os.ErrDeadlineExceeded)
	_, err = io.CopyN(io.Discard, stopped, moreThanAllBuffers)
	require.NoError(t, err, "a full buffer is no silence")
}
