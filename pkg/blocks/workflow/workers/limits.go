package workers

import (
	"cmp"
	"context"
	"math"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// Scheduler counts what runs on all replicas of the app. *schedulerclient.Client implements it. The Pool calls it from
// many goroutines, before it sends a work item that has a limit for all replicas.
type Scheduler interface {
	// Acquire blocks until fewer than limit callers hold a key, or until ctx ends. The caller then holds the key until it
	// calls release, which must not block. After errors.ErrUnsupported, the Pool applies the limit to this sidecar alone.
	// After any other error, it does not send the item, and returns the error to its own caller.
	Acquire(ctx context.Context, key string, limit int) (release func(), err error)
}

// LimitsChanged applies Options.Limits to the items that wait, and counts those that run toward limits that are new.
func (p *Pool) LimitsChanged() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.followLimits()
}

// followLimits is LimitsChanged for a caller that holds mu.
func (p *Pool) followLimits() {
	if p.o.Limits == nil {
		return
	}
	current := p.o.Limits()
	if slots.SameLimits(&p.limits, &current) {
		return
	}
	p.limits = current
	for it := range p.admitted {
		it.share.Cover(p.o.Limiter, slots.Limits(&p.limits, it.work()))
	}
	p.restartWaits()
}

// newClaim returns an item that takes the slots of an activity, and is never sent.
func (p *Pool) newClaim(ctx context.Context, activity string) *item {
	c := slots.ClaimOf(ctx)
	return &item{
		address: address{instance: c.Instance}, appID: c.AppID, taskID: c.TaskID, name: activity, since: p.o.Clock.Now(),
		share: cmp.Or(c.Share, new(slots.Share)), release: func() {},
	}
}

// admitClaim is admit for an item from newClaim.
func (p *Pool) admitClaim(ctx context.Context, it *item) (release func(), err error) {
	if err = p.admit(ctx, it); err == nil && slots.ClaimOf(ctx).Share == nil {
		err = it.share.Begin(ctx)
	}
	if err != nil {
		return nil, p.drop(it, err)
	}
	return func() { _ = p.drop(it, nil) }, nil
}

// Admit waits until the concurrency limits allow an activity that no worker runs. Call release at its end.
func (p *Pool) Admit(ctx context.Context, activity string) (release func(), err error) {
	it := p.newClaim(ctx, activity)
	it.inSidecar = true
	if ctx.Value(admittedKey{}) == nil {
		return p.admitClaim(ctx, it)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	// The activity has its permits, and begins to run.
	unlist := p.list(it, slots.Limit{})
	return func() {
		unlist()
		p.mu.Lock()
		defer p.mu.Unlock()
		p.noteDuration(it)
	}, nil
}

// Reserve is Admit for an activity that a worker is to run, and also waits until one has room. Pass the activity to
// RunActivity with a context from Admitted. The errors are ErrNoWorker, that of ctx, and that of the scheduler.
func (p *Pool) Reserve(ctx context.Context, activity string) (release func(), err error) {
	it := p.newClaim(ctx, activity)
	it.reservesRoom = true
	return p.admitClaim(ctx, it)
}

// countStart counts an assigned item toward its rates, or else fails it. Its worker is known, so the item will reach the app.
func (p *Pool) countStart(ctx context.Context, it *item) error {
	err := it.share.Begin(ctx)
	if err == nil && !it.turn {
		err = slots.ClaimOf(ctx).Begin()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.resolve(it, nil, err)
	}
	it.since = p.o.Clock.Now() // A wait for the scheduler is no part of the item's timeout.
	return err
}

// capacity returns how many items the workers can have at once. The caller holds mu.
func (p *Pool) capacity() (room slots.Limit) {
	for _, w := range p.workers {
		room.Size += min(w.maxItems, math.MaxInt-room.Size)
	}
	return room
}

// noteChange counts a worker that has connected or disconnected, and returns the count. before is the former capacity.
// The caller holds mu.
func (p *Pool) noteChange(before slots.Limit) uint64 {
	if p.capacity() != before {
		p.restartWaits()
	}
	return p.changes.Add(1)
}

// restartWaits makes all items that wait for permits read their limits again. The caller holds mu.
func (p *Pool) restartWaits() {
	p.endUnchanged()
	p.unchanged, p.endUnchanged = context.WithCancel(context.Background())
}

type admittedKey struct{}

// Admitted returns a context for an activity that has its share of the limits already, from Reserve or Admit.
func Admitted(ctx context.Context) context.Context {
	return context.WithValue(ctx, admittedKey{}, true)
}

// heldPermits makes a limiter.Scheduler of any Scheduler. A start counts for as long as the limiter holds it.
type heldPermits struct{ Scheduler }

// AcquirePermit implements limiter.Scheduler.
func (s heldPermits) AcquirePermit(ctx context.Context, p schedulerapi.Permit) (release func(), err error) {
	return s.Acquire(ctx, p.Key, int(p.Limit))
}

// Hold implements limiter.Scheduler.
func (s heldPermits) Hold(ctx context.Context, p schedulerapi.Permit) (lost func(), err error) {
	release, err := s.AcquirePermit(ctx, p)
	if err == nil {
		context.AfterFunc(ctx, release)
	}
	return func() { <-ctx.Done() }, err
}
