package app

import (
	"net"
	"os"

	"github.com/hyperdapr/dapr/pkg/network/tcptable"
)

// closedPortsHang reports whether this system leaves a connection to a closed port of 127.0.0.1 unanswered.
func closedPortsHang() bool {
	l, err := net.Listen("tcp", net.JoinHostPort(loopback, "0"))
	if err != nil {
		return false
	}
	l.Close()
	conn, err := net.DialTimeout("tcp", l.Addr().String(), hangTime)
	if err == nil {
		conn.Close()
	}
	return os.IsTimeout(err)
}

func hasListener(port int) bool {
	for s := range tcptable.Sockets(tcptable.Listening) {
		if s.LocalPort == port {
			return true
		}
	}
	return false
}
