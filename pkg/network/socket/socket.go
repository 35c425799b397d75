package socket

import "net"

// This file makes reads and writes of network connections cheaper.
//
// Go tells its scheduler about each read and write, because a system call may block. A thread of Go then
// wakes up to look for blocked calls. In a program that passes on small messages, this takes a tenth of the
// CPU time or more. But Go's sockets never block, so this package makes the same calls without the scheduler.
//
// The build tag plainsockets turns this off, for the benchmark in test/bench/README.md.

type listener struct{ net.Listener }

// Listener returns l with cheaper connections.
func Listener(l net.Listener) net.Listener { return listener{l} }

// Accept implements net.Listener.
func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return Conn(c), nil
}
