package app

import (
	"context"
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Renamed is a callback of gRPC apps that has two names, because the protocol has renamed it. SDKs implement
// either. It is safe for concurrent use.
type Renamed[Q, R any] struct {
	names [2]string
	// first is the index of the name that the app has last implemented.
	first atomic.Int32
}

// NewRenamed returns the callback with the full names of two methods that have the same messages.
func NewRenamed[Q, R any](current, older string) *Renamed[Q, R] {
	return &Renamed[Q, R]{names: [2]string{current, older}}
}

// Call is like Callback. The error has the code Unimplemented only if the app has neither name.
func (r *Renamed[Q, R]) Call(ctx context.Context, c *Channel, in Q) (*R, error) {
	conn, release, err := c.Conn(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	a := c.newAttempt()
	ctx, call := track(c.authorized(ctx))
	first, out := r.first.Load(), new(R)
	if err = conn.Invoke(ctx, r.names[first], in, out); status.Code(err) != codes.Unimplemented {
		return out, a.callbackError(ctx, call, err)
	}
	if err = conn.Invoke(ctx, r.names[1-first], in, out); status.Code(err) != codes.Unimplemented {
		r.first.Store(1 - first)
	}
	return out, a.callbackError(ctx, call, err)
}
