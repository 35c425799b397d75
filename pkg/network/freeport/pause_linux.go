package freeport

import (
	"net"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// reservation is a socket that has a port, but does not listen. The zero value reserves nothing.
type reservation struct{ socket *os.File }

// reserve takes the port of a listener that is still open, so that the port is never free. It returns the zero value
// if it fails. The port may still be free when it is needed, and Resume reports if it is not.
func reserve(l net.Listener) reservation {
	tcp, ok := l.(*net.TCPListener)
	if !ok {
		return reservation{}
	}
	address, _ := tcp.Addr().(*net.TCPAddr)
	family, local := socketAddress(address)
	fd, err := syscall.Socket(family, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return reservation{}
	}
	r := reservation{os.NewFile(uintptr(fd), address.String())}
	// Closed connections keep the port for a while. Bind fails unless the socket shares it with them.
	r.share()
	// It also fails unless both the socket and the listener allow a second socket of the same user.
	setOption(r.socket, unix.SO_REUSEPORT, 1)
	setOption(tcp, unix.SO_REUSEPORT, 1)
	if syscall.Bind(fd, local) != nil {
		r.release()
		return reservation{}
	}
	setOption(r.socket, unix.SO_REUSEPORT, 0)
	setOption(r.socket, unix.SO_REUSEADDR, 0)
	return r
}

func socketAddress(a *net.TCPAddr) (family int, address syscall.Sockaddr) {
	if ip := a.IP.To4(); ip != nil {
		return syscall.AF_INET, &syscall.SockaddrInet4{Port: a.Port, Addr: [4]byte(ip)}
	}
	return syscall.AF_INET6, &syscall.SockaddrInet6{Port: a.Port, Addr: a.AddrPort().Addr().As16()}
}

// share lets a listener open the port. The kernel still does not offer it as a free port.
func (r reservation) share() { setOption(r.socket, unix.SO_REUSEADDR, 1) }

// setOption and release fail only without an open socket. Nothing is reserved then.
func setOption(socket syscall.Conn, option, value int) {
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, option, value) })
	}
}

func (r reservation) release() { _ = r.socket.Close() }
