// Package sameuser keeps the other users of a machine away from a port whose protocol has no
// password.
package sameuser

import (
	"net"
	"os"
	"runtime"
	"strings"
)

type listener struct {
	net.Listener
	refused func(user int)
}

// Listener returns l without the connections of other users, except root. It works on Linux for
// loopback addresses. Other systems, and WSL 1, do not say who has opened a connection.
func Listener(l net.Listener) net.Listener { return ReportingListener(l, func(int) {}) }

// ReportingListener is like Listener, and calls refused with the user ID of each client that it refuses. The client
// itself sees only a closed connection. Accept calls refused, which therefore must not block.
func ReportingListener(l net.Listener, refused func(user int)) net.Listener {
	if !namesUsers(runtime.GOOS, kernelRelease()) {
		return l
	}
	return listener{l, refused}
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
		if err != nil {
			return nil, err
		}
		user, connected := userOf(conn)
		if connected && trusted(user) {
			return conn, nil
		}
		if connected {
			l.refused(user)
		}
		_ = conn.Close() // nothing was sent
	}
}

func trusted(user int) bool { return user == 0 || user == os.Getuid() }
