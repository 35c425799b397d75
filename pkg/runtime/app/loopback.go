package app

import (
	"context"
	"errors"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/network/socket"
)

// hangTime is how long a connection to 127.0.0.1 may take before the sidecar looks for the reason.
const hangTime = 500 * time.Millisecond

var errHangs = errors.New("the connection is neither accepted nor refused")

// loopbackDialer connects to a port of 127.0.0.1, or else of ::1, because an app that listens on "localhost" may listen
// only on IPv6. It is safe for concurrent use.
//
// In WSL with mirrored networking, a connection to a closed port of 127.0.0.1 hangs, like one to an app whose listen queue
// is full. Only on such a system does the list of listening sockets decide between the two.
type loopbackDialer struct {
	port            int
	connect         dialer
	closedPortsHang func() bool
	hasListener     func(port int) bool
	// skipsIPv4 saves each connection to an app on ::1 the hangTime.
	skipsIPv4 atomic.Bool
}

func (d *loopbackDialer) dial(ctx context.Context, network, _ string) (net.Conn, error) {
	connect := func(ctx context.Context, host string) (net.Conn, error) {
		return d.connect(ctx, network, net.JoinHostPort(host, strconv.Itoa(d.port)))
	}
	if d.skipsIPv4.Load() {
		if conn, err := connect(ctx, loopbackIPv6); !isRefused(err) {
			return conn, err
		}
		d.skipsIPv4.Store(false)
	}
	first, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer time.AfterFunc(hangTime, func() {
		if d.closedPortsHang() {
			cancel(errHangs)
		}
	}).Stop()
	conn, err := connect(first, loopback)
	hangs := err != nil && errors.Is(context.Cause(first), errHangs)
	if !hangs && !isRefused(err) {
		return conn, err
	}
	if conn, err := connect(ctx, loopbackIPv6); err == nil {
		d.skipsIPv4.Store(hangs)
		return conn, nil
	}
	switch {
	case !hangs:
		return nil, err
	case d.hasListener(d.port):
		return connect(ctx, loopback)
	}
	return nil, dialError(socket.ErrRefused)
}
