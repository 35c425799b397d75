package silence

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// limitUnanswered covers the time in which data waits for its acknowledgement, because TCP sends no probes then.
// Errors are ignored: Unix sockets and some sandboxes lack the option, and still carry data.
func limitUnanswered(c syscall.RawConn) {
	_ = c.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(Limit.Milliseconds()))
	})
}
