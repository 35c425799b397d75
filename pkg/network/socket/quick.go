//go:build linux && !race && !plainsockets

package socket

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"
)

// Conn returns c with cheaper reads and writes. It changes only TCP connections and Unix sockets.
func Conn(c net.Conn) net.Conn {
	s, ok := c.(stream)
	if !ok {
		return c
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return c
	}
	quick := &conn{stream: s, raw: raw}
	quick.in.step, quick.out.step = quick.in.receive, quick.out.send
	return quick
}

// stream is a *net.TCPConn or a *net.UnixConn. HTTP servers need CloseWrite.
type stream interface {
	net.Conn
	syscall.Conn
	CloseWrite() error
}

type conn struct {
	stream
	raw     syscall.RawConn
	in, out transfer
	full    bool // the last Read has filled its buffer
}

// transfer is the state of Read or Write. It belongs to the connection, so that a call allocates nothing.
type transfer struct {
	mu   sync.Mutex
	p    []byte
	n    int // bytes of p that are done
	err  error
	step func(fd uintptr) (done bool) // receive or send
}

// Read implements net.Conn.
func (c *conn) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	c.in.mu.Lock()
	defer c.in.mu.Unlock()
	if c.full {
		// The goroutine that works on a large message may need a processor for long. The thread that Go then
		// wakes up takes the processor from it, so that others can go on.
		n, err := c.stream.Read(p)
		c.full = n == len(p)
		return n, err
	}
	c.in.p, c.in.n, c.in.err = p, 0, nil
	err := c.raw.Read(c.in.step)
	c.in.p = nil
	if err = c.explain("read", err, c.in.err); err == nil && c.in.n == 0 {
		err = io.EOF
	}
	c.full = c.in.n == len(p)
	return c.in.n, err
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (int, error) {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	c.out.p, c.out.n, c.out.err = p, 0, nil
	err := c.raw.Write(c.out.step)
	c.out.p = nil
	return c.out.n, c.explain("write", err, c.out.err)
}

// explain returns the error that the connection itself would return. waiting is the error of the wait for the socket.
func (c *conn) explain(operation string, waiting, err error) error {
	switch {
	case waiting == nil && err == nil:
		return nil
	case waiting == nil:
		err = os.NewSyscallError(operation, err)
	default:
		err = waiting
		if op := new(net.OpError); errors.As(waiting, &op) {
			err = op.Err
		}
	}
	return &net.OpError{Op: operation, Net: c.LocalAddr().Network(), Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

func (t *transfer) receive(fd uintptr) bool {
	t.n, t.err = Read(fd, t.p)
	return !errors.Is(t.err, syscall.EAGAIN)
}

func (t *transfer) send(fd uintptr) bool {
	for t.err = nil; t.n < len(t.p) && t.err == nil; {
		var n int
		n, t.err = call(syscall.SYS_WRITE, fd, t.p[t.n:])
		t.n += n
	}
	return !errors.Is(t.err, syscall.EAGAIN)
}

// Read reads from a socket that does not block.
func Read(fd uintptr, p []byte) (int, error) { return call(syscall.SYS_READ, fd, p) }

func call(number, fd uintptr, p []byte) (int, error) {
	for {
		n, _, errno := syscall.RawSyscall(number, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)))
		switch errno {
		case 0:
			return int(n), nil
		case syscall.EINTR:
		default:
			return 0, errno
		}
	}
}
