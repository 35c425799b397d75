package freeport

import (
	"net"
	"os"
	"syscall"
)

// reservation is a socket that has a port, but does not listen. The zero value reserves nothing.
type reservation struct{ socket *os.File }

// reserve returns the zero value if it fails. The port may still be free when it is needed, and
// Resume reports if it is not.
func reserve(address net.Addr) reservation {
	tcp, ok := address.(*net.TCPAddr)
	if !ok {
		return reservation{}
	}
	family, local := socketAddress(tcp)
	fd, err := syscall.Socket(family, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return reservation{}
	}
	r := reservation{os.NewFile(uintptr(fd), address.String())}
	// Closed connections keep the port for a while. Bind fails unless the socket shares it with them.
	r.share()
	if syscall.Bind(fd, local) != nil {
		r.release()
		return reservation{}
	}
	r.setReuse(0)
	return r
}

func socketAddress(a *net.TCPAddr) (family int, address syscall.Sockaddr) {
	if ip := a.IP.To4(); ip != nil {
		return syscall.AF_INET, &syscall.SockaddrInet4{Port: a.Port, Addr: [4]byte(ip)}
	}
	return syscall.AF_INET6, &syscall.SockaddrInet6{Port: a.Port, Addr: a.AddrPort().Addr().As16()}
}

// share lets a listener open the port. The kernel still does not offer it as a free port.
func (r reservation) share() { r.setReuse(1) }

// setReuse and release fail only without an open socket. Nothing is reserved then.
func (r reservation) setReuse(on int) {
	_ = syscall.SetsockoptInt(int(r.socket.Fd()), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, on)
}

func (r reservation) release() { _ = r.socket.Close() }
