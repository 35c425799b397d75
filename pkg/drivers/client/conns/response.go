package conns

import (
	"errors"
	"fmt"
	"net"
	"sync"
	"syscall"
	"time"
)

// LimitFirstAnswer returns a connection that closes itself if its first request gets no byte within the limit. The
// kernel of a server that hangs still accepts connections.
func LimitFirstAnswer(conn net.Conn, limit time.Duration) net.Conn {
	return &limited{Conn: conn, limit: limit}
}

// LimitAnswers is LimitFirstAnswer for every request. It suits a protocol whose heartbeats share the connection with
// the requests, so that a slow request is no silence.
func LimitAnswers(conn net.Conn, limit time.Duration) net.Conn {
	return &limited{Conn: conn, limit: limit, always: true}
}

type limited struct {
	net.Conn
	limit  time.Duration
	always bool

	mu                 sync.Mutex
	waiting            *time.Timer // nil unless a request waits
	responded, expired bool
}

// Write implements net.Conn.
func (l *limited) Write(p []byte) (int, error) {
	l.mu.Lock()
	if l.waiting == nil && (l.always || !l.responded) {
		l.waiting = time.AfterFunc(l.limit, l.expire)
	}
	l.mu.Unlock()
	return l.Conn.Write(p)
}

func (l *limited) expire() {
	l.mu.Lock()
	l.expired = true
	l.mu.Unlock()
	_ = l.Close() // Read reports the cause
}

// Read implements net.Conn.
func (l *limited) Read(p []byte) (int, error) {
	n, err := l.Conn.Read(p)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.waiting != nil {
		l.waiting.Stop()
		l.waiting = nil
	}
	l.responded = true
	if err != nil && l.expired {
		err = fmt.Errorf("the server has not responded within %s: %w", l.limit, err)
	}
	return n, err
}

// SyscallConn implements syscall.Conn.
func (l *limited) SyscallConn() (syscall.RawConn, error) {
	if socket, ok := l.Conn.(syscall.Conn); ok {
		return socket.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}
