package sidecar

import (
	"context"
	"net"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/network/freeport"
)

// Network replaces TCP for the sidecar's ports, and for its connections to the app, placement, the scheduler and
// other sidecars. Direct connections, external endpoints and drivers do not use it. Such a sidecar stays out of the
// registry of this machine. A Network must be safe for concurrent use.
//
// A Network with the method ListenUnix(path string) (net.Listener, error) also replaces the socket of the preStop hook.
type Network interface {
	// Listen does not block. The listener's address is a *net.TCPAddr.
	Listen(port int) (net.Listener, error)
	// Dial connects to HOST:PORT. It may block until the context ends.
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// listenWith returns the function that opens the sidecar's ports.
func (o *Options) listenWith(inherited *freeport.Inherited) func(name, host string, port int, flag string) (net.Listener, error) {
	if o.Network == nil {
		return inherited.Listen
	}
	return func(_, _ string, port int, _ string) (net.Listener, error) { return o.Network.Listen(port) }
}

func (o *Options) listenPreStop() (net.Listener, error) {
	if n, ok := o.Network.(interface {
		ListenUnix(path string) (net.Listener, error)
	}); ok {
		return n.ListenUnix(o.PreStopSocket)
	}
	return net.Listen("unix", o.PreStopSocket)
}

// dialer returns nil for TCP.
func (o *Options) dialer() func(ctx context.Context, address string) (net.Conn, error) {
	if o.Network == nil {
		return nil
	}
	return o.Network.Dial
}

// appDialer returns nil for TCP.
func (o *Options) appDialer() func(context.Context) (net.Conn, error) {
	if o.Network == nil {
		return nil
	}
	address := net.JoinHostPort(o.AppChannelAddress, strconv.Itoa(o.AppPort))
	return func(ctx context.Context) (net.Conn, error) { return o.Network.Dial(ctx, address) }
}
