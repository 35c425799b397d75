package activity

import (
	"context"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/memory/budget"
)

// Nobody knows the size of an activity's results before the first one arrives, and by then a whole fan-out may run. So
// in a sidecar with a memory limit, large results wait at their workers while earlier ones are being stored.

const (
	// largeResult is the size in bytes from which a result can wait. gRPC receives a smaller one without being asked.
	largeResult = 64 << 10
	// resultPatience is how long one result can hold up others, as when its worker hangs or its instance does not take it.
	resultPatience = 30 * time.Second
)

// AdmitResult waits until a worker's result of size bytes may be read. The only error is the cause of ctx. Otherwise the
// caller calls done after CompleteActivity. No activity times out meanwhile, because this may be its result.
func (r *Runner) AdmitResult(ctx context.Context, size int) (done func(), err error) {
	if r.arrivals == nil || size < largeResult {
		return func() {}, nil
	}
	endHold := func() {}
	if r.o.HoldTimeouts != nil {
		endHold = r.o.HoldTimeouts()
	}
	permit, err := r.awaitRoom(ctx, int64(size))
	if err != nil {
		endHold()
		return nil, err
	}
	return releaseInTime(func() {
		permit.Release()
		endHold()
	}), nil
}

// awaitRoom waits for at most half of the time until the worker's deadline, and then exceeds the budget. A worker sends
// each result once, and the Python SDK gives up after 30 s, which would leave the task open for ever.
func (r *Runner) awaitRoom(ctx context.Context, size int64) (*budget.Permit, error) {
	wait := ctx
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		wait, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	permit, err := r.arrivals.Acquire(wait, budget.Class{}, "", size)
	if err != nil && ctx.Err() == nil {
		return r.arrivals.Take(budget.Class{}, size), nil
	}
	return permit, err
}

// countResult makes further results wait for one that is in memory, until done is called.
func (e *environment) countResult(size int) (done func()) {
	if e.arrivals == nil || size < largeResult {
		return func() {}
	}
	return releaseInTime(e.arrivals.Take(budget.Class{}, int64(size)).Release)
}

// releaseInTime returns a function that calls release, which must be idempotent. After resultPatience, that is called anyway.
func releaseInTime(release func()) (done func()) {
	expiry := time.AfterFunc(resultPatience, release)
	return func() {
		expiry.Stop()
		release()
	}
}
