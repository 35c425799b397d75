package redisclient

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/hyperdapr/dapr/pkg/drivers/client/conns"
	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
)

const (
	defaultDialTimeout = 5 * time.Second
	// peekTimeout limits how long go-redis reads what has arrived on an idle connection.
	peekTimeout = time.Second
)

// dialer returns the function that opens connections. Unlike with that of go-redis, the pool notices when an idle
// connection has gone silent, or the server has closed one with TLS. A command that is sent only once would fail on it.
func dialer(o *redis.UniversalOptions, group *conns.Group) func(context.Context, string, string) (net.Conn, error) {
	timeout := cmp.Or(o.DialTimeout, defaultDialTimeout)
	plain := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := deadpeer.Dialer(timeout).DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return group.Add(conn), nil
	}
	if o.TLSConfig == nil {
		return plain
	}
	secure := func(ctx context.Context, network, address, name string) (*tls.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		socket, err := plain(ctx, network, address)
		if err != nil {
			return nil, err
		}
		config := o.TLSConfig.Clone()
		config.ServerName = name
		conn := tls.Client(socket, config)
		if err := conn.HandshakeContext(ctx); err != nil {
			_ = socket.Close() // an ended context has closed it already
			return nil, err
		}
		return conn, nil
	}
	configured := slices.Clone(o.Addrs) // go-redis reorders them
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := secure(ctx, network, address, hostOf(address))
		if name := configuredName(err, configured); name != "" {
			conn, err = secure(ctx, network, address, name)
		}
		if err != nil {
			return nil, err
		}
		if o.MinIdleConns > 0 {
			if err := readTickets(conn, timeout); err != nil {
				return nil, errors.Join(err, conn.Close())
			}
		}
		return checkedConn{conn}, nil
	}
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(strings.TrimSpace(address)) // the dial reports a wrong address
	return host
}

// configuredName returns the name in redisHost that a refused certificate has, or "". Clusters and Sentinels announce
// their servers by IP address, and the certificates of hosted ones have only names.
func configuredName(err error, addresses []string) string {
	mismatch, ok := errors.AsType[x509.HostnameError](err)
	if !ok || net.ParseIP(mismatch.Host) == nil {
		return ""
	}
	for _, address := range addresses {
		if name := hostOf(address); mismatch.Certificate.VerifyHostname(name) == nil {
			return name
		}
	}
	return ""
}

// readTickets makes one round trip on a connection that may enter the pool unused. A server sends session tickets
// after the handshake, and the pool would discard a connection with unread bytes. The response may ask for a password.
func readTickets(conn net.Conn, timeout time.Duration) error {
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	if _, err := io.WriteString(conn, "*1\r\n$4\r\nPING\r\n"); err != nil {
		return err
	}
	response, err := bufio.NewReader(conn).ReadString('\n') // nothing follows it
	if err != nil {
		return err
	}
	if strings.Contains(response, fullMessage) { // from a server behind a proxy that terminates TLS
		return errFull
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
