package silence

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// limitUnanswered covers the time in which data waits for its acknowledgement, because TCP sends no probes then.
func limitUnanswered(c syscall.RawConn) {
	_ = c.Control(func(fd uintptr) { setUserTimeout(fd, Limit) }) // it fails only if the connection is closed
}

// limitRetransmissions sets that limit only while TCP repeats data, until the connection is closed. Linux would also
// apply it while the other end answers that its buffer is full.
func limitRetransmissions(c syscall.RawConn) {
	time.AfterFunc(PingAfter, func() {
		err := c.Control(func(fd uintptr) {
			info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
			if err == nil && info.Retransmits > 0 {
				setUserTimeout(fd, Limit)
			} else {
				setUserTimeout(fd, 0)
			}
		})
		if err == nil {
			limitRetransmissions(c)
		}
	})
}

// setUserTimeout ignores errors: Unix sockets and some sandboxes lack the option, and still carry data.
func setUserTimeout(fd uintptr, limit time.Duration) {
	_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
}
