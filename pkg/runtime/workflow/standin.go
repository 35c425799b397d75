package workflow

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/activity"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/engine"
)

// Only sidecars with a worker own instances, but a termination and a suspension need no worker. So while the app has
// none, the sidecar that gets such a request stands in: it owns the instances for a moment, as any owner does, and runs no
// activities. What it leaves unfinished is recovered by the next owner.

const (
	// A sidecar stands in until its instances have sent nothing for standInLinger, which also spans the requests of a
	// bulk operation. It ends maxStandIn after the last request in any case.
	standInLinger, maxStandIn = time.Second, 30 * time.Second
	// standInPoll is how often it checks that, and whether a worker has connected.
	standInPoll = 50 * time.Millisecond
	// standInTimeout limits the wait for placement to announce the sidecar as an owner.
	standInTimeout = 10 * time.Second
)

// standIn says whether the sidecar owns instances for requests that need no worker. Block.hosting protects it.
type standIn struct {
	// active may also be read without the lock.
	active atomic.Bool
	// requests counts the running ones, and lastRequest is when the last one ended.
	requests    int
	lastRequest time.Time
	following   sync.WaitGroup
}

// noWorker reports whether placement says that no replica of the app can run a turn.
func (b *Block) noWorker(ctx context.Context) bool {
	return b.hasNoHost(ctx, activity.Type(b.o.Namespace, b.o.AppID))
}

// control is Block.about for a request that needs an owner, but no worker.
func (b *Block) control(ctx context.Context, req instanceRequest, metric string, f func(context.Context) error) error {
	n, err := b.needFor(req, services)
	if err != nil {
		return err
	}
	return b.on(ctx, req.GetInstanceId(), metric, n, func(ctx context.Context) error {
		if n.otherApp != "" {
			return f(ctx)
		}
		if !b.noWorker(ctx) {
			// The last worker may leave just now. The operation has had no effect then.
			if err := f(ctx); !errors.Is(err, engine.ErrNoWorker) {
				return err
			}
		}
		if _, err := b.engine.Get(ctx, req.GetInstanceId()); isNotFound(err) {
			return err
		}
		end := b.beginStandIn(ctx)
		defer end()
		b.awaitOwner(ctx)
		return f(ctx)
	})
}

// beginStandIn makes the sidecar own instances, at least until the caller calls end.
func (b *Block) beginStandIn(ctx context.Context) (end func()) {
	b.hosting.Lock()
	defer b.hosting.Unlock()
	b.standIn.requests++
	if !b.standIn.active.Load() && !b.leaving.Load() {
		b.standIn.active.Store(true)
		b.host(ctx)
		b.standIn.following.Go(func() { b.followStandIn(b.serving) })
	}
	return func() {
		b.hosting.Lock()
		defer b.hosting.Unlock()
		b.standIn.requests--
		b.standIn.lastRequest = time.Now()
	}
}

// awaitOwner returns when the app's instances have an owner, or after standInTimeout.
func (b *Block) awaitOwner(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, standInTimeout)
	defer cancel()
	for b.hasNoHost(ctx, engine.WorkflowType(b.o.Namespace, b.o.AppID)) && backoff.Sleep(ctx, standInPoll) {
		continue
	}
}

// followStandIn gives the instances up when they need this sidecar no longer.
func (b *Block) followStandIn(ctx context.Context) {
	lastSent := time.Now()
	for backoff.Sleep(ctx, standInPoll) {
		if b.engine.Sending() {
			lastSent = time.Now()
		}
		ended := b.endStandIn(ctx, lastSent, !b.noWorker(ctx))
		if ended {
			return
		}
	}
}

// endStandIn reports whether the time to stand in is over, and then gives the instances up.
func (b *Block) endStandIn(ctx context.Context, lastSent time.Time, hasWorker bool) bool {
	b.hosting.Lock()
	defer b.hosting.Unlock()
	idle := time.Since(b.standIn.lastRequest)
	done := min(idle, time.Since(lastSent)) > standInLinger || idle > maxStandIn
	if b.standIn.requests > 0 || !done && !hasWorker {
		return false
	}
	b.standIn.active.Store(false)
	b.host(ctx)
	return true
}

// checkWorker refuses an operation that would wait for a turn at a sidecar that only stands in.
func (b *Block) checkWorker(ctx context.Context, n need) error {
	if n.otherApp == "" && b.standIn.active.Load() && b.noWorker(ctx) {
		return engine.ErrNoWorker
	}
	return nil
}
