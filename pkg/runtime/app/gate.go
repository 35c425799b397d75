package app

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc"
)

// Gate tracks the calls that the app is handling, and can reject new ones. The zero value is open. It is safe for
// concurrent use.
type Gate struct {
	mu       sync.Mutex
	closed   atomic.Bool // changed only with mu
	draining atomic.Bool // changed only with mu
	changed  signal
	// running has a channel for each call, which is closed at the call's end.
	running map[chan struct{}]struct{}
}

// errGateClosed wraps ErrNotListening, because callers can do the same in both cases: the app has
// not got the call, so they may send it again, or to another replica.
var errGateClosed error = unavailableError{fmt.Errorf("%w: it is being stopped", ErrNotListening)}

// SetClosed closes or opens the gate. Running calls continue.
func (g *Gate) SetClosed(closed bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.closed.Store(closed)
	g.changed.fire()
}

// SetDraining sets whether the app is finishing its running work. That closes the gate for Closed and Enter, but not
// for a guarded channel.
func (g *Gate) SetDraining(draining bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.draining.Store(draining)
	g.changed.fire()
}

// nextChange returns a channel that is closed when Closed may have changed. A nil gate never changes.
func (g *Gate) nextChange() <-chan struct{} {
	if g == nil {
		return nil
	}
	return g.changed.wait()
}

// Draining returns the value of SetDraining. A nil gate does not drain.
func (g *Gate) Draining() bool { return g != nil && g.draining.Load() }

// Closed reports whether the gate is closed or draining. A nil gate is open.
func (g *Gate) Closed() bool { return g != nil && (g.closed.Load() || g.draining.Load()) }

// Enter begins a call. Call leave at its end, once or several times. If the gate is closed, the
// error wraps ErrNotListening.
func (g *Gate) Enter() (leave func(), err error) { return g.enterUnless(g.Closed) }

// Count is Enter for a call that runs even if the gate is closed. A nil gate counts nothing.
func (g *Gate) Count() (leave func()) {
	if g == nil {
		return func() {}
	}
	leave, _ = g.enterUnless(func() bool { return false })
	return leave
}

type passKey struct{}

// Pass returns a context with which the calls of a guarded channel pass the closed gate. It is for calls that running
// work may be waiting for.
func (g *Gate) Pass(ctx context.Context) context.Context { return context.WithValue(ctx, passKey{}, g) }

// enterChannel is Enter for a call of a guarded channel.
func (g *Gate) enterChannel(ctx context.Context) (leave func(), err error) {
	return g.enterUnless(func() bool { return g.closed.Load() && ctx.Value(passKey{}) != g })
}

func (g *Gate) enterUnless(refuses func() bool) (leave func(), err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if refuses() {
		return nil, errGateClosed
	}
	if g.running == nil {
		g.running = make(map[chan struct{}]struct{})
	}
	done := make(chan struct{})
	g.running[done] = struct{}{}
	return func() { g.end(done) }, nil
}

// end reports whether the call was running.
func (g *Gate) end(call chan struct{}) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	_, running := g.running[call]
	if running {
		delete(g.running, call)
		close(call)
	}
	return running
}

// Wait waits for the calls that are running now, or until ctx ends. At the deadline of ctx, it returns the number of
// calls that are still running. Later calls of Wait ignore these.
func (g *Gate) Wait(ctx context.Context) (late int) {
	g.mu.Lock()
	calls := slices.Collect(maps.Keys(g.running))
	g.mu.Unlock()
	for _, call := range calls {
		select {
		case <-call:
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.DeadlineExceeded) && g.end(call) {
				late++
			}
		}
	}
	return late
}

// Guard makes all calls of a new channel pass the gate, except health checks. Call it before the
// channel is used.
func (g *Gate) Guard(c *Channel) error {
	c.gate = g
	if c.grpc == nil {
		c.app = gatedHTTP{c.app, g}
		return nil
	}
	c.grpc.options = append(c.grpc.options, grpc.WithChainUnaryInterceptor(g.unary), grpc.WithChainStreamInterceptor(g.stream))
	err := c.grpc.close() // its first connection has the old options
	c.grpc.conns = nil
	return errors.Join(err, c.grpc.addFirstConn())
}

// gatedHTTP is the transport of an HTTP app behind a gate.
type gatedHTTP struct {
	transport
	gate *Gate
}

func (t gatedHTTP) invoke(ctx context.Context, req *Request) (*Response, error) {
	leave, err := t.gate.enterChannel(ctx)
	if err != nil {
		return nil, ErrNotListening
	}
	resp, err := t.transport.invoke(ctx, req)
	if err != nil || resp.Body == nil {
		leave()
		return resp, err
	}
	resp.Body = &releasingBody{ReadCloser: resp.Body, release: leave}
	return resp, nil
}

func (g *Gate) unary(ctx context.Context, method string, in, out any, conn *grpc.ClientConn, call grpc.UnaryInvoker, options ...grpc.CallOption) error {
	if method != runtimev1.AppCallbackHealthCheck_HealthCheck_FullMethodName {
		leave, err := g.enterChannel(ctx)
		if err != nil {
			return err
		}
		defer leave()
	}
	return call(ctx, method, in, out, conn, options...)
}

func (g *Gate) stream(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
	leave, err := g.enterChannel(ctx)
	if err != nil {
		return nil, err
	}
	stream, err := open(ctx, desc, conn, method, append(slices.Clip(options), grpc.OnFinish(func(error) { leave() }))...)
	if err != nil {
		leave()
	}
	return stream, err
}
