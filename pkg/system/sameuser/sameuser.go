// Package sameuser keeps the other users of a machine away from a port whose protocol has no
// password.
package sameuser

import (
	"net"
	"runtime"
	"strings"
)

type listener struct{ net.Listener }

// Listener returns l without the connections of other users, except root. It works on Linux for
// loopback addresses. Other systems, and WSL 1, do not say who has opened a connection.
func Listener(l net.Listener) net.Listener {
	if !namesUsers(runtime.GOOS, kernelRelease()) {
		return l
	}
	return listener{l}
}

// Check returns an error if Listener would refuse every client of l, because the kernel hides its sockets.
func Check(l net.Listener) error {
	if !namesUsers(runtime.GOOS, kernelRelease()) {
		return nil
	}
	return checkVisible(l)
}

// namesUsers reports whether a system says who has opened a connection. The sockets of WSL 1 are those of Windows.
// Its release is like 4.4.0-19041-Microsoft, and that of WSL 2, a real Linux, like 5.15.167.4-microsoft-standard-WSL2.
func namesUsers(goos, release string) bool {
	return goos == "linux" && !strings.HasSuffix(release, "-Microsoft")
}

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil || allowed(conn) {
			return conn, err
		}
		_ = conn.Close() // nothing was sent
	}
}
