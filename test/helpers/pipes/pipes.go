// Package pipes connects an HTTP client to its server in memory, so that both work in virtual time.
//
// The package bufconn of gRPC does not suit net/http. A deadline of its connections can still expire after it was cleared,
// and the server, which sets and clears one after each request, then closes a connection that is in use.
package pipes

import (
	"context"
	"net"
	"sync"
)

// Listener accepts the connections that its Dial makes. They have no buffer.
type Listener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// Listen returns an open listener.
func Listen() *Listener {
	return &Listener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

// Dial waits until the server accepts a connection. Its error is net.ErrClosed, or that of ctx.
func (l *Listener) Dial(ctx context.Context) (net.Conn, error) {
	client, server := net.Pipe()
	select {
	case l.conns <- server:
		return client, nil
	case <-l.closed:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *Listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *Listener) Addr() net.Addr { return &net.TCPAddr{} }
