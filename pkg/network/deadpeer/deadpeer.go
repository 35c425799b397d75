// Package deadpeer has the settings with which every connection notices that its other end is gone.
//
// A host that loses power, or a load balancer that forgets a connection, does not close it. With the system's
// defaults, a write then waits for 15 minutes and a read for ever. The checks here are those of TCP, which the
// other end's kernel responds. So they need no support in a protocol or a server, and a process that is slow or
// stopped at a breakpoint is not silent. The probes also keep idle connections in the tables of load balancers.
package deadpeer

import (
	"context"
	"net"
	"syscall"
	"time"
)

const (
	// Limit is how long the other end may leave data or probes unanswered before the connection fails.
	// On Linux it also limits an attempt to connect to one address.
	Limit = 8 * time.Second
	// PingAfter is how long a connection is idle before its first probe. Protocols with a heartbeat of their
	// own use it too, with Limit.
	PingAfter = 4 * time.Second
	// PingTimeout is the time for the response to a ping of gRPC. Such pings also find a process that hangs, so only
	// sidecars, the control plane and etcd get them.
	PingTimeout = 5 * time.Second
	// ClientPingAfter is PingAfter for clients of gRPC, which allows no less. Our servers, also those of earlier
	// releases, and etcd accept it.
	ClientPingAfter = 10 * time.Second
	// ProbeInterval is the time between probes that get no response.
	ProbeInterval = time.Second
	// Probes is the number of unanswered probes after which the connection fails.
	Probes = int((Limit - PingAfter) / ProbeInterval)
	// IdleHTTP is how long an idle connection to an outside HTTP server is used again. Many servers close theirs after 5
	// seconds, and a request that meets that moment fails.
	IdleHTTP = 4 * time.Second

	// dialTimeout leaves time for the lookup of the name.
	dialTimeout = 10 * time.Second
)

// KeepAlive returns the probes of idle connections. Dialer and Watch add a limit on unanswered data.
func KeepAlive() net.KeepAliveConfig {
	return net.KeepAliveConfig{Enable: true, Idle: PingAfter, Interval: ProbeInterval, Count: Probes}
}

// Dialer returns a dialer whose TCP connections fail after Limit of silence. The timeout is for the whole attempt,
// with the lookup of the name; 0 means none. Each attempt looks the name up again, and so finds a new address.
func Dialer(timeout time.Duration) *net.Dialer {
	return &net.Dialer{Timeout: timeout, KeepAliveConfig: KeepAlive(), Control: func(_, _ string, c syscall.RawConn) error {
		limitUnanswered(c)
		return nil
	}}
}

// Dial connects as a Dialer with a timeout of 10 seconds does.
func Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return Dialer(dialTimeout).DialContext(ctx, network, address)
}

// Watch makes an open TCP connection fail after Limit of silence. It ignores other connections, also wrapped ones.
func Watch(conn net.Conn) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return
	}
	_ = tcp.SetKeepAliveConfig(KeepAlive()) // a system without these options still carries data
	if raw, err := tcp.SyscallConn(); err == nil {
		limitUnanswered(raw)
	}
}

// WatchRemote is Watch, but leaves a connection within one host alone: neither end can vanish without the other.
func WatchRemote(conn net.Conn) {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return
	}
	local, _ := tcp.LocalAddr().(*net.TCPAddr)
	remote, _ := tcp.RemoteAddr().(*net.TCPAddr)
	if local.AddrPort().Addr() != remote.AddrPort().Addr() {
		Watch(tcp)
	}
}

// Listener returns l with WatchRemote applied to each connection that it accepts.
func Listener(l net.Listener) net.Listener { return listener{l} }

type listener struct{ net.Listener }

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		WatchRemote(conn)
	}
	return conn, err
}
