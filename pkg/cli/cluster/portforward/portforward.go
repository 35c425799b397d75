// Package portforward connects to the ports of a pod through the API server.
//
// The library's forwarder needs a local port, which other users of the machine could use. It also has no time limit,
// and ends all connections when one fails.
package portforward

import (
	"context"
	"fmt"
	"net"
	"sync"

	"k8s.io/client-go/rest"
)

// SidecarPort is the port of the HTTP API of every injected sidecar, which only its pod can reach.
const SidecarPort = 3500

// Forward is the way to one pod. Its connections share one tunnel, and the first Dial after a failure opens another.
// It is safe for concurrent use.
type Forward struct {
	config         *rest.Config
	namespace, pod string

	life context.Context //nolint:containedctx // ends with Close
	end  context.CancelCauseFunc

	mu     sync.Mutex
	tunnel *tunnel // nil before the first use
}

// New returns a forward that works until Close. It sends no request.
func New(config *rest.Config, namespace, pod string) *Forward {
	f := &Forward{config: config, namespace: namespace, pod: pod}
	f.life, f.end = context.WithCancelCause(context.Background())
	return f
}

// Open returns a forward that has reached the pod, and works until Close or the end of ctx. If the user lacks the
// permission, apierrors.IsForbidden is true for the error.
func Open(ctx context.Context, config *rest.Config, namespace, pod string) (*Forward, error) {
	f := New(config, namespace, pod)
	unbind := context.AfterFunc(ctx, f.Close)
	context.AfterFunc(f.life, func() { unbind() })
	t := f.current()
	if err := t.await(ctx, t.opened); err != nil {
		f.Close()
		return nil, f.failed(err)
	}
	return f, nil
}

// Dial connects to a port of the pod. ctx limits only the dialing. If the user lacks the right, apierrors.IsForbidden
// is true for the error. If nothing listens on the port, the first Read fails.
func (f *Forward) Dial(ctx context.Context, port int) (net.Conn, error) {
	conn, err := f.current().dial(ctx, port)
	if err != nil {
		return nil, f.failed(err)
	}
	return conn, nil
}

// To returns Dial for one port.
func (f *Forward) To(port int) func(context.Context) (net.Conn, error) {
	return func(ctx context.Context) (net.Conn, error) { return f.Dial(ctx, port) }
}

// Close ends all connections. It does not block.
func (f *Forward) Close() { f.end(net.ErrClosed) }

func (f *Forward) failed(err error) error {
	return fmt.Errorf("forward a port of the pod %s: %w", f.pod, err)
}

func (f *Forward) current() *tunnel {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.tunnel != nil && f.tunnel.ended.Err() == nil {
		return f.tunnel
	}
	t := newTunnel(f.life)
	f.tunnel = t
	if t.ended.Err() != nil {
		return t
	}
	// Nobody waits for this goroutine, because a login program or a proxy can block it.
	go func() {
		wire, err := upgrade(t.ended, t.end, f.config, f.namespace, f.pod)
		if err != nil {
			t.end(err)
			return
		}
		t.run(wire)
	}()
	return t
}
