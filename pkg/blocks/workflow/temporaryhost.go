package workflow

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/activity"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/engine"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// The sidecars with a worker own the instances. While the app has none, its other sidecars are temporary hosts: they
// store requests as any owner does, and run no turns and no activities. They remain hosts until a worker connects, so
// placement's tables change twice in an outage, however many requests arrive.

const (
	// workerGrace is how long an app must lack a worker before it gets temporary hosts. Many apps send their first start
	// while their worker connects, and expect the instance to run when the call returns.
	workerGrace = 2 * time.Second
	// firstWorkerGrace replaces workerGrace under "dapr test" until the first worker connects, because a test does not
	// wait for the start of an app without a port.
	firstWorkerGrace = 8 * time.Second
	// ownerWait limits how long a request waits for placement to announce an owner.
	ownerWait = 10 * time.Second
)

// temporaryHost is the state of Block.hostWithoutWorker.
type temporaryHost struct {
	// wanted gets an element when a worker or a request shows that the app uses workflows. Other apps host nothing.
	wanted chan struct{}
	// active changes under Block.hosting, and may be read without that lock.
	active atomic.Bool
}

// activityType is the actor type whose hosts are the replicas that can run turns and activities.
func (b *Block) activityType() string { return activity.Type(b.o.Namespace, b.o.AppID) }

// noWorker reports whether placement says that no replica of the app can run a turn.
func (b *Block) noWorker(ctx context.Context) bool {
	return b.pool.Count() == 0 && b.hasNoHost(ctx, b.activityType())
}

// hostWithoutWorker makes the sidecar a temporary host whenever the app has no worker, until ctx ends.
func (b *Block) hostWithoutWorker(ctx context.Context) {
	select {
	case <-b.temporaryHost.wanted:
	case <-ctx.Done():
		return
	}
	placement := b.o.Actors.Placement()
	grace := workerGrace
	if b.o.Hooks != nil {
		grace = firstWorkerGrace
	}
	for ctx.Err() == nil {
		b.awaitHost(ctx, b.activityType(), grace)
		if b.noWorker(ctx) {
			b.setTemporaryHost(ctx, true)
			placement.AwaitHosted(ctx, b.activityType(), true)
			b.outages.noteFailure() // Subscriptions and jobs have waited until this moment.
			b.setTemporaryHost(ctx, false)
		}
		placement.AwaitHosted(ctx, b.activityType(), false)
		grace = workerGrace
	}
}

func (b *Block) setTemporaryHost(ctx context.Context, active bool) {
	b.hosting.Lock()
	defer b.hosting.Unlock()
	if ctx.Err() != nil || b.leaving.Load() { // Leave gives the instances up, after the activities have ended.
		return
	}
	if active && b.pool.Connections() == 0 { // reviewWorkers logs a worker that is held.
		b.log.Info("no workflow worker of the app is connected: starts and events are stored, and run when one connects")
	}
	b.temporaryHost.active.Store(active)
	b.host(ctx)
}

// awaitOwner waits until the app's instances have an owner. If the last owner leaves afterwards, the retries of the
// actor call outlast workerGrace.
func (b *Block) awaitOwner(ctx context.Context) {
	if b.pool.Count() > 0 {
		return
	}
	goroutine.Wake(b.temporaryHost.wanted)
	if instances := engine.WorkflowType(b.o.Namespace, b.o.AppID); b.hasNoHost(ctx, instances) {
		b.awaitHost(ctx, instances, ownerWait)
	}
}

// awaitHost waits until an actor type has a host, but no longer than a timeout.
func (b *Block) awaitHost(ctx context.Context, actorType string, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	b.o.Actors.Placement().AwaitHosted(ctx, actorType, true)
}
