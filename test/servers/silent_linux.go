package servers

import (
	"errors"
	"net"
	"testing"

	"golang.org/x/sys/unix"
)

// Silence makes a TCP connection behave as if its host had lost power: the kernel drops all that arrives, and sends
// neither an acknowledgement nor a reset. A process that merely stops reading is not silent. It needs no privileges.
func Silence(tb testing.TB, conn net.Conn) {
	tb.Helper()
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		tb.Errorf("a %T cannot go silent", conn)
		return
	}
	raw, err := tcp.SyscallConn()
	if err == nil {
		var attached error
		dropAll := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
		err = raw.Control(func(fd uintptr) {
			attached = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, dropAll)
		})
		err = errors.Join(err, attached, tcp.SetKeepAlive(false))
	}
	if err != nil && !errors.Is(err, net.ErrClosed) {
		tb.Errorf("silence a connection: %v", err)
	}
}
