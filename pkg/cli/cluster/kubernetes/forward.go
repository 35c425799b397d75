package kubernetes

import (
	"context"
	"net"
	"sync"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/portforward"
	"github.com/hyperdapr/dapr/pkg/network/relay"
	"github.com/hyperdapr/dapr/pkg/network/sameuser"
)

// ForwardSidecar forwards a free port of this machine to the HTTP API of an app's sidecar, until stop is called or
// ctx ends. It returns the local address. Only on Linux does the port refuse the machine's other users, so the
// commands open none.
func (c *Client) ForwardSidecar(ctx context.Context, app App) (address string, stop func(), err error) {
	return c.listenFor(ctx, app, portforward.SidecarPort)
}

// ForwardMetrics is like ForwardSidecar, but for the port of the sidecar's metrics.
func (c *Client) ForwardMetrics(ctx context.Context, app App) (address string, stop func(), err error) {
	return c.listenFor(ctx, app, app.MetricsPort())
}

// listenFor connects the clients of a free local port to a port of a pod.
func (c *Client) listenFor(ctx context.Context, app App, port int) (address string, stop func(), err error) {
	forward, err := portforward.Open(ctx, c.Config(), app.Namespace, app.Pod)
	if err != nil {
		return "", nil, err
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		forward.Close()
		return "", nil, err
	}
	l = sameuser.Listener(l)
	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(ctx, func() { l.Close() })
	var running sync.WaitGroup
	running.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			running.Go(func() { relay.Splice(ctx, client, forward.To(port)) })
		}
	})
	return l.Addr().String(), func() {
		cancel()
		forward.Close()
		running.Wait()
	}, nil
}
