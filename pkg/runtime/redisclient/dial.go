package redisclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/internal/network/deadpeer"
)

const (
	defaultDialTimeout = 5 * time.Second
	// peekTimeout limits how long go-redis reads what has arrived on an idle connection.
	peekTimeout = time.Second
)

// dialer returns the function that opens connections. Unlike with that of go-redis, the pool notices when an idle
// connection has gone silent, or the server has closed one with TLS. A command that is sent only once would fail on it.
func dialer(o *redis.UniversalOptions) func(context.Context, string, string) (net.Conn, error) {
	plain := deadpeer.Dialer(cmp.Or(o.DialTimeout, defaultDialTimeout))
	if o.TLSConfig == nil {
		return plain.DialContext
	}
	secure := &tls.Dialer{NetDialer: plain, Config: o.TLSConfig}
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := secure.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		if o.MinIdleConns > 0 {
			if err := readTickets(conn, plain.Timeout); err != nil {
				return nil, errors.Join(err, conn.Close())
			}
		}
		return checkedConn{conn.(*tls.Conn)}, nil
	}
}

// readTickets makes one round trip on a connection that may enter the pool unused. A server sends session tickets
// after the handshake, and the pool would discard a connection with unread bytes. The answer may be a refusal.
func readTickets(conn net.Conn, timeout time.Duration) error {
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	if _, err := io.WriteString(conn, "*1\r\n$4\r\nPING\r\n"); err != nil {
		return err
	}
	for last := []byte{0}; last[0] != '\n'; {
		if _, err := io.ReadFull(conn, last); err != nil {
			return err
		}
	}
	return conn.SetDeadline(time.Time{})
}

// checkedConn lets the pool look at the socket below TLS.
type checkedConn struct{ *tls.Conn }

// SyscallConn implements syscall.Conn. If bytes have arrived, the pool reads them without a deadline of its own, and
// would wait for ever after a record of TLS that has no data.
func (c checkedConn) SyscallConn() (syscall.RawConn, error) {
	if err := c.SetReadDeadline(time.Now().Add(peekTimeout)); err != nil {
		return nil, err
	}
	return c.NetConn().(syscall.Conn).SyscallConn()
}
