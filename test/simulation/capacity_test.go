package simulation

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
)

// The model of a store whose own capacity is the limit.

const (
	// The store executes storeWorkers calls at once, and each takes serviceTime. It is this slow so that a few hundred
	// calls are a long overload.
	storeWorkers = 2
	serviceTime  = 200 * time.Millisecond
	// timePerCall is the inverse of the store's capacity.
	timePerCall = serviceTime / storeWorkers
	// connectTime is how long a driver needs to replace a connection.
	connectTime = 2 * serviceTime
)

// capacity limits the concurrent calls of the store, which all sidecars share.
type capacity struct {
	workers chan struct{}
	// isLimited is false while a history prepares its burst.
	isLimited atomic.Bool
	// completed counts the calls whose callers have got their responses since then.
	completed atomic.Int64
}

// pool puts the connection pool of one sidecar in front of its link. As with PostgreSQL, a call that is canceled while
// it has a connection destroys that connection, and the server's time for it is wasted.
func (c *capacity) pool(size int, link statetest.Link) statetest.Link {
	connections := make(chan struct{}, size)
	return func(ctx context.Context, writes bool, operation func() error) error {
		if !c.isLimited.Load() {
			return link(ctx, writes, operation)
		}
		if !acquire(ctx, connections) {
			return ctx.Err()
		}
		if !c.work(ctx) {
			time.AfterFunc(connectTime, func() { <-connections })
			return ctx.Err()
		}
		defer func() { <-connections }()
		err := link(ctx, writes, operation)
		if ctx.Err() == nil {
			c.completed.Add(1)
		}
		return err
	}
}

// work takes the server's time for one call. It returns false if the context ends first.
func (c *capacity) work(ctx context.Context) bool {
	if !acquire(ctx, c.workers) {
		return false
	}
	time.AfterFunc(serviceTime, func() { <-c.workers })
	return sleep(ctx, serviceTime)
}

func acquire(ctx context.Context, semaphore chan<- struct{}) bool {
	select {
	case semaphore <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}
