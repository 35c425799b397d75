// Package idleconn checks idle connections of a client without a goroutine that waits for data.
package idleconn

import (
	"fmt"
	"net"
	"syscall"
)

// Checker checks one connection. Only one goroutine may use it at a time.
type Checker struct {
	raw   syscall.RawConn
	read  func(fd uintptr) bool
	byte  [1]byte
	quiet bool
}

// New returns a checker for a TCP connection or a Unix socket.
func New(conn net.Conn) (*Checker, error) {
	c, ok := conn.(syscall.Conn)
	if !ok {
		return nil, fmt.Errorf("a connection of type %T has no file descriptor", conn)
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return nil, err
	}
	checker := &Checker{raw: raw}
	checker.read = func(fd uintptr) bool {
		checker.quiet = nothingToRead(fd, checker.byte[:])
		return true
	}
	return checker, nil
}

// Quiet reports whether the connection is open and has nothing to read. If it returns false, close
// the connection: a byte may be lost.
func (c *Checker) Quiet() bool {
	return c.raw.Read(c.read) == nil && c.quiet
}
