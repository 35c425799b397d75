// Package sameuser keeps the other users of a machine away from a port whose protocol has no
// password.
package sameuser

import (
	"net"
	"os"
	"runtime"
	"strings"
)

// Guard says whom a listener admits beside root and the user of this process, and what happens to the others. With the
// zero value, they see only a closed connection.
type Guard struct {
	// Guest is the ID of one more user who may connect. 0, which is root, adds nobody.
	Guest int
	// Advice, unless it is empty, is sent to refused HTTP and gRPC clients. It says how to let them in.
	Advice string
	// Refused, unless it is nil, gets the user ID of each refused client. Accept calls it, so it must not block.
	Refused func(user int)
}

// Listener returns l without the connections of other users, except root.
func Listener(l net.Listener) net.Listener { return Guard{}.Listener(l) }

// Listener returns l without the connections of the users that g does not admit. It checks connections to a loopback
// address on Linux, and to a unix domain socket on Linux and macOS. Other systems, and WSL 1, do not say who has opened a
// connection, and nothing does for one from the network.
func (g Guard) Listener(l net.Listener) net.Listener {
	_, isSocket := l.Addr().(*net.UnixAddr)
	if !isSocket && !namesUsers(runtime.GOOS, kernelRelease()) {
		return l
	}
	return listener{Listener: l, guard: g, explaining: make(chan struct{}, maxExplaining)}
}

// Check returns an error if Listener would refuse every client of l, because the kernel hides its sockets.
func Check(l net.Listener) error {
	if !isLoopback(l.Addr()) || !namesUsers(runtime.GOOS, kernelRelease()) {
		return nil
	}
	return checkVisible(l)
}

// namesUsers reports whether a system says who has opened a connection. The sockets of WSL 1 are those of Windows.
// Its release is like 4.4.0-19041-Microsoft, and that of WSL 2, a real Linux, like 5.15.167.4-microsoft-standard-WSL2.
func namesUsers(goos, release string) bool {
	return goos == "linux" && !strings.HasSuffix(release, "-Microsoft")
}

func isLoopback(a net.Addr) bool {
	tcp, ok := a.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

type listener struct {
	net.Listener
	guard Guard
	// explaining has an element for each refused connection that is still open.
	explaining chan struct{}
}

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		user, connected := clientOf(conn)
		switch {
		case !connected:
			_ = conn.Close() // nothing was sent
		case user == 0, user == os.Getuid(), user == l.guard.Guest:
			return conn, nil
		default:
			l.refuse(conn, user)
		}
	}
}

// clientOf returns the user of a connection's client, or false if the client has left. A client from the network counts as
// this process's user, because whoever listens there has chosen to admit strangers.
func clientOf(conn net.Conn) (user int, connected bool) {
	if socket, ok := conn.(*net.UnixConn); ok {
		user, err := peerOf(socket)
		return user, err == nil
	}
	if !isLoopback(conn.LocalAddr()) {
		return os.Getuid(), true
	}
	return userOf(conn)
}
