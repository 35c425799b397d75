package app

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/network/socket"
)

const (
	loopback     = "127.0.0.1"
	loopbackIPv6 = "::1"
	dialTimeout  = 5 * time.Second
	// maxIdle is how long an idle HTTP/1.1 connection to the app is used again. Servers close theirs after as little as
	// a second. A request that races with the close fails with a reset, and cannot be retried, because an app that has
	// read it can cause the same reset. A new connection on the same machine costs little.
	maxIdle = 500 * time.Millisecond
)

// dial connects to one address.
func dial(ctx context.Context, network, address string) (net.Conn, error) {
	d := net.Dialer{Timeout: dialTimeout}
	conn, err := d.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	deadpeer.WatchRemote(conn)
	return socket.Conn(conn), nil
}

// dialError returns an error for which DialFailed is true.
func dialError(cause error) error { return &net.OpError{Op: "dial", Net: "tcp", Err: cause} }

// remoteIdle is how long an idle connection to an app behind Options.Dial is kept, which is on another machine. Servers
// close theirs after as little as 2 seconds, and a request that races with the close is lost.
const remoteIdle = 1500 * time.Millisecond

// dialer opens a connection to the app.
type dialer func(ctx context.Context, network, address string) (net.Conn, error)

func (o *Options) dialer() dialer {
	if o.connect != nil {
		return o.connect
	}
	if remote := o.Dial; remote != nil {
		return func(ctx context.Context, _, _ string) (net.Conn, error) { return remote(ctx) }
	}
	connect := dial
	if o.Host == loopback {
		connect = (&loopbackDialer{port: o.Port, connect: dial, closedPortsHang: sync.OnceValue(closedPortsHang), hasListener: hasListener}).dial
	}
	isTaken := o.PortIsTaken
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if isTaken != nil && isTaken() {
			return nil, dialError(socket.ErrRefused)
		}
		return connect(ctx, network, address)
	}
}

// isRefused reports whether the error means that nothing listens on the app's port.
func isRefused(err error) bool {
	return errors.Is(err, socket.ErrRefused) || errors.Is(err, ErrNotListening)
}

// isUnknownHost reports whether DNS has responded that the app's host does not exist, as Docker's does for a stopped container.
func isUnknownHost(err error) bool {
	lookup, ok := errors.AsType[*net.DNSError](err)
	return ok && lookup.IsNotFound
}
