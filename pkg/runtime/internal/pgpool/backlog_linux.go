package pgpool

import (
	"net"

	"github.com/jackc/pgx/v5/pgconn"
	"golang.org/x/sys/unix"

	"github.com/hyperdapr/dapr/pkg/internal/silence"
)

// AllowBacklog lets the server leave data unread until restore is called. It reads no further in a pipeline while a
// statement waits for a lock, and Linux takes a full buffer for silence. Meanwhile only Limit ends a wait to send.
func AllowBacklog(conn *pgconn.PgConn) (restore func()) {
	socket := socketOf(conn)
	if tcp, ok := socket.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { // it fails only for a closed connection
				_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, 0)
			})
		}
	}
	return func() { silence.Watch(socket) }
}
