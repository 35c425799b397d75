package servers

import (
	"errors"
	"net"
	"syscall"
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
	err := errors.Join(dropAll(tcp), tcp.SetKeepAlive(false))
	if err != nil && !errors.Is(err, net.ErrClosed) {
		tb.Errorf("silence a connection: %v", err)
	}
}

// SilentAddress listens at an address, whose port may be 0, and returns it. The kernel ignores attempts to connect to it,
// as with the address of a deleted pod.
func SilentAddress(tb testing.TB, address string) string {
	tb.Helper()
	var config net.ListenConfig
	config.SetMultipathTCP(false) // such a socket takes no filter
	l, err := config.Listen(tb.Context(), "tcp", address)
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = l.Close() })
	if err := dropAll(l.(*net.TCPListener)); err != nil {
		tb.Fatal(err)
	}
	return l.Addr().String()
}

// dropAll makes the kernel drop each packet that arrives at a socket.
func dropAll(socket syscall.Conn) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	var attached error
	filter := &unix.SockFprog{Len: 1, Filter: &unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}}
	err = raw.Control(func(fd uintptr) {
		attached = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, filter)
	})
	return errors.Join(err, attached)
}
