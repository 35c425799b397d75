package watchhttp

import (
	"net"
	"time"

	"golang.org/x/sys/unix"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
)

// needsWatch reports whether a connection lacks our probes. Each call of deadpeer.Watch starts a timer that runs until the
// connection closes. That a connection is reused says nothing, because its first request may have had another context.
func needsWatch(conn *net.TCPConn) (needs bool) {
	if raw, err := conn.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { // it fails only for a closed connection
			seconds, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_KEEPIDLE)
			needs = err == nil && time.Duration(seconds)*time.Second != deadpeer.PingAfter
		})
	}
	return needs
}
