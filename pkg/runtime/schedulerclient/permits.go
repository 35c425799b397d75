package schedulerclient

import (
	"context"
	"errors"
	"math"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// Acquire waits until fewer than limit callers hold a key on all replicas of the app, even while no scheduler is
// available.
// The caller then holds it until it calls release, which does not block, or until the sidecar ends. The error is
// errors.ErrUnsupported with Dapr's scheduler.
func (c *Client) Acquire(ctx context.Context, key string, limit int) (release func(), err error) {
	return c.AcquirePermit(ctx, schedulerapi.Permit{Key: key, Limit: int32(min(limit, math.MaxInt32))})
}

// AcquirePermit is Acquire for any permit of this app that lasts until its release.
func (c *Client) AcquirePermit(ctx context.Context, p schedulerapi.Permit) (release func(), err error) {
	held, release := context.WithCancel(context.WithoutCancel(ctx))
	keep := context.AfterFunc(ctx, release)
	lost, err := c.Hold(held, p)
	if !keep() {
		return nil, ctx.Err()
	}
	if err != nil {
		release()
		return nil, err
	}
	go func() {
		p.Limit, p.Try = 0, false
		for err := error(nil); err == nil; lost, err = c.Hold(held, p) {
			lost()
		}
	}()
	return release, nil
}

// Hold retries schedulerapi.HoldPermit for a permit of this app while no scheduler is available. The error is
// errors.ErrUnsupported with Dapr's scheduler.
func (c *Client) Hold(ctx context.Context, p schedulerapi.Permit) (lost func(), err error) {
	p.Namespace, p.AppID = c.o.Namespace, c.o.AppID
	c.want()
	delays := backoff.Doubling{First: 10 * time.Millisecond, Longest: 200 * time.Millisecond, Jitter: true}
	for ctx.Err() == nil {
		if h, err := c.pick(); err == nil {
			lost, err = schedulerapi.HoldPermit(ctx, h.conn, p)
			switch code := status.Code(err); {
			case capability.Permits.Missing(err):
				return nil, errors.ErrUnsupported
			case code != codes.Unavailable && code != codes.Canceled:
				return lost, err
			}
		}
		goroutine.Wake(c.callWaits)
		_ = delays.Wait(ctx) // the loop checks ctx
	}
	return nil, ctx.Err()
}
