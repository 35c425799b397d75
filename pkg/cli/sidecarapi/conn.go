package sidecarapi

import (
	"context"
	"net"
	"sync"
)

// responseFirstConn lets an HTTP client read the response of a server that has refused a request and closed the
// connection before the end of the body. net/http reports whichever it notices first, the response or the failed write,
// so a failed write returns only after Close. The client calls that once it has read the response or failed to.
type responseFirstConn struct {
	net.Conn
	closed    chan struct{}
	closeOnce sync.Once
}

func (c Client) dialHTTP(ctx context.Context, _, _ string) (net.Conn, error) {
	conn, err := c.Dial(ctx)
	if err != nil {
		return nil, err
	}
	return &responseFirstConn{Conn: conn, closed: make(chan struct{})}, nil
}

// Write implements net.Conn.
func (c *responseFirstConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if err != nil {
		<-c.closed
	}
	return n, err
}

// Close implements net.Conn.
func (c *responseFirstConn) Close() error {
	c.closeOnce.Do(func() { close(c.closed) })
	return c.Conn.Close()
}
