package servers

import (
	"net"
	"os"
	"strconv"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// ForgetAndWatch is Forget for clients in the test's own process. noticed reports whether they have closed all forgotten
// connections, or their kernel has given up on them.
func (c *Cable) ForgetAndWatch(tb testing.TB) (noticed func() bool) {
	tb.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	forgotten := make(map[[2]int]bool) // the ports of a client and of the cable
	for client, server := range c.open {
		for _, conn := range []net.Conn{client, server} {
			awaitAcknowledgement(conn)
			Silence(tb, conn)
		}
		forgotten[[2]int{client.RemoteAddr().(*net.TCPAddr).Port, client.LocalAddr().(*net.TCPAddr).Port}] = true
	}
	return func() bool {
		files, err := os.ReadDir("/proc/self/fd")
		if err != nil {
			tb.Fatal(err)
		}
		for _, file := range files {
			fd, _ := strconv.Atoi(file.Name())
			if forgotten[[2]int{portOf(unix.Getsockname(fd)), portOf(unix.Getpeername(fd))}] {
				return false
			}
		}
		return true
	}
}

// awaitAcknowledgement waits up to a second until the other end has all data. A silent socket would repeat the rest,
// which is a sign of life.
func awaitAcknowledgement(conn net.Conn) {
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		return
	}
	for range 200 {
		unacknowledged := 0
		_ = raw.Control(func(fd uintptr) { unacknowledged, _ = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) }) // a closed socket has none
		if unacknowledged == 0 {
			return
		}
		time.Sleep(5 * time.Millisecond)
	}
}

// portOf returns 0 for a file that is no connected socket.
func portOf(address unix.Sockaddr, _ error) int {
	if ip, ok := address.(*unix.SockaddrInet4); ok {
		return ip.Port
	}
	return 0
}
