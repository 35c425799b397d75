package deadpeer

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// limitUnanswered covers the time in which data waits for its acknowledgement, because TCP sends no probes then.
// It checks the connection until that is closed.
//
// The kernel's limit is set only while TCP repeats data. Linux would also apply it while the other end responds that
// its buffer is full, as an app at a breakpoint does, or a broker that is short of memory.
func limitUnanswered(c syscall.RawConn) {
	time.AfterFunc(PingAfter, func() {
		closed := c.Control(func(fd uintptr) {
			info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
			if err != nil { // Unix sockets and some sandboxes lack these options, and still carry data
				return
			}
			var limit time.Duration
			if info.Retransmits > 0 {
				limit = Limit
			}
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
		})
		if closed == nil {
			limitUnanswered(c)
		}
	})
}
