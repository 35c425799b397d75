package invoke

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"sync"

	"golang.org/x/net/http/httpguts"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/peer"
)

var (
	_ block.Streamer = (*Block)(nil)
	_ peer.Upgrader  = (*Block)(nil)
)

// maxTunnels is how many upgraded connections a sidecar carries, from and to its app together.
const maxTunnels = 10_000

// tunnels are the upgraded connections and their handshakes. It is safe for concurrent use.
type tunnels struct {
	mu    sync.Mutex
	open  map[context.Context]context.CancelFunc
	ended bool
}

// AdmitUpgrade counts an upgraded connection to the app until leave is called, also as its work. The context ends
// with EndStreams. It implements peer.Upgrader.
func (b *Block) AdmitUpgrade(ctx context.Context) (_ context.Context, leave func(), err error) {
	ctx, closed, err := b.admitTunnel(ctx)
	if err != nil {
		return nil, nil, err
	}
	b.o.Work.Begin()
	return ctx, sync.OnceFunc(func() {
		closed()
		b.o.Work.End()
	}), nil
}

// admitTunnel counts an upgraded connection from or to the app against their limit.
func (b *Block) admitTunnel(ctx context.Context) (_ context.Context, leave func(), err error) {
	t := &b.tunnels
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.ended:
		return nil, nil, status.Errorf(codes.Unavailable, "the sidecar of %s is shutting down", b.o.AppID)
	case len(t.open) >= maxTunnels:
		return nil, nil, status.Errorf(codes.ResourceExhausted, "the sidecar of %s has reached its limit of %d upgraded connections: close some, or run more instances of the app", b.o.AppID, maxTunnels)
	case t.open == nil:
		t.open = make(map[context.Context]context.CancelFunc)
	}
	ctx, cancel := context.WithCancel(ctx)
	t.open[ctx] = cancel
	return ctx, func() {
		cancel()
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.open, ctx)
	}, nil
}

// EndStreams closes the upgraded connections and refuses new ones.
func (b *Block) EndStreams() {
	b.tunnels.mu.Lock()
	defer b.tunnels.mu.Unlock()
	b.tunnels.ended = true
	for _, cancel := range b.tunnels.open {
		cancel()
	}
}

// offeredUpgrade returns the value of Request.Upgrade for a request.
func offeredUpgrade(r *http.Request) string {
	if r.ProtoMajor != 1 || r.ProtoMinor == 0 || !httpguts.HeaderValuesContainsToken(r.Header["Connection"], "upgrade") {
		return ""
	}
	return app.Upgrades(r.Header["Upgrade"]...)
}

// serveUpgrade handles a request with an Upgrade. It returns after the handshake.
func (b *Block) serveUpgrade(w http.ResponseWriter, r *http.Request, target string, req *app.Request) error {
	open, leave, err := b.admitTunnel(context.WithoutCancel(r.Context()))
	if err != nil {
		return errUpgrade(target, err)
	}
	relaying := false
	defer func() {
		if !relaying {
			leave()
		}
	}()
	resp, err := b.invoke(r.Context(), target, req)
	if err != nil {
		return errUpgrade(target, err)
	}
	if resp.Tunnel == nil {
		defer resp.Close()
		return writeResponse(w, r, resp)
	}
	maps.Copy(w.Header(), resp.Header)
	caller, err := httpapi.SwitchProtocols(w, r)
	if err != nil {
		resp.Close()
		return fmt.Errorf("%w: %w", http.ErrAbortHandler, err)
	}
	relaying = true
	go func() {
		defer leave()
		if err := app.Relay(open, caller, resp.Tunnel); err != nil && b.o.Log != nil {
			b.o.Log.Debug("an upgraded connection was cut off", "target", target, "error", err)
		}
	}()
	return nil
}

// errUpgrade is the error of a handshake that got no response from the target.
func errUpgrade(target string, err error) error {
	e := errInvoke(target, err)
	switch status.Code(err) {
	case codes.Unimplemented:
		e.HTTP = http.StatusNotImplemented
	case codes.ResourceExhausted:
		e.HTTP = http.StatusServiceUnavailable
	}
	return e
}
