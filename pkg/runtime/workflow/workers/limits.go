package workers

import (
	"context"
	"errors"
	"fmt"
	"math"
)

// Scheduler counts what runs on all replicas of the app. *schedulerclient.Client implements it. The Pool calls it from
// many goroutines, before it sends a work item that has a limit for all replicas.
type Scheduler interface {
	// Acquire blocks until fewer than limit callers hold a key, or until ctx ends. The caller then holds the key until it
	// calls release, which must not block. After errors.ErrUnsupported, the Pool applies the limit to this sidecar alone.
	// After any other error, it does not send the item, and returns the error to its own caller.
	Acquire(ctx context.Context, key string, limit int) (release func(), err error)
}

// admit waits for the limits of an item. All items take them in the same order, so they cannot deadlock, and the
// narrowest first, so an item that waits for its name holds up no other names.
func (p *Pool) admit(ctx context.Context, it *item, name string) error {
	if err := ctx.Err(); err != nil || p.o.Limits == nil || ctx.Value(admittedKey{}) != nil {
		return err
	}
	l := p.o.Limits()
	kind, named, own, global := "activity", l.ActivityConcurrencyLimits, l.MaxConcurrentActivityInvocations, l.GlobalMaxConcurrentActivityInvocations
	if it.turn {
		kind, named, own, global = "workflow", l.WorkflowConcurrencyLimits, l.MaxConcurrentWorkflowInvocations, l.GlobalMaxConcurrentWorkflowInvocations
	}
	for _, n := range named {
		if n.Name == name {
			if err := p.takeShared(ctx, it, kind+"/"+name, n.MaxConcurrent); err != nil {
				return err
			}
			break
		}
	}
	if own > 0 {
		if err := it.keep(p.slots.Acquire(ctx, "own "+kind, own)); err != nil {
			return err
		}
	}
	return p.takeShared(ctx, it, kind, global)
}

// Admit waits until the concurrency limits allow an activity that no worker runs. Call release at its end.
func (p *Pool) Admit(ctx context.Context, activity string) (release func(), err error) {
	it := &item{release: func() {}}
	if err := p.admit(ctx, it, activity); err != nil {
		it.release()
		return nil, err
	}
	return it.release, nil
}

// Reserve is Admit for an activity that a worker is to run, and also waits until one has room. Pass the activity to
// RunActivity with a context from Admitted. The errors are ErrNoWorker, that of ctx, and that of the scheduler.
func (p *Pool) Reserve(ctx context.Context, activity string) (release func(), err error) {
	it := &item{release: func() {}}
	if err = p.admit(ctx, it, activity); err == nil {
		err = p.takeRoom(ctx, it)
	}
	if err != nil {
		it.release()
		return nil, err
	}
	return it.release, nil
}

// takeRoom waits until fewer activities are reserved than the workers can have at once.
func (p *Pool) takeRoom(ctx context.Context, it *item) error {
	for {
		p.mu.Lock()
		room, unchanged := 0, p.unchanged
		for _, w := range p.workers {
			room += min(w.maxItems, math.MaxInt-room)
		}
		p.mu.Unlock()
		switch room {
		case 0:
			return ErrNoWorker
		case math.MaxInt:
			return nil
		}
		waiting, cancel := context.WithCancel(ctx)
		stop := context.AfterFunc(unchanged, cancel)
		err := it.keep(p.slots.Acquire(waiting, "room", room))
		stop()
		cancel()
		if err == nil || ctx.Err() != nil {
			return err
		}
	}
}

// noteChange counts a worker that has connected or disconnected, and returns the count. The caller holds mu.
func (p *Pool) noteChange() uint64 {
	p.endUnchanged()
	p.unchanged, p.endUnchanged = context.WithCancel(context.Background())
	return p.changes.Add(1)
}

type admittedKey struct{}

// Admitted returns a context for an activity that has its share of the limits already, from Reserve or Admit.
func Admitted(ctx context.Context) context.Context {
	return context.WithValue(ctx, admittedKey{}, true)
}

// takeShared takes a limit of all replicas. It takes it here first, so that the scheduler has few waiting calls.
func (p *Pool) takeShared(ctx context.Context, it *item, key string, limit int) error {
	if limit <= 0 {
		return nil
	}
	if err := it.keep(p.slots.Acquire(ctx, key, limit)); err != nil {
		return err
	}
	err := errors.ErrUnsupported
	if p.o.Scheduler != nil {
		err = it.keep(p.o.Scheduler.Acquire(ctx, key, limit))
	}
	if errors.Is(err, errors.ErrUnsupported) {
		p.uncounted.Do(func() {
			p.o.Log.Warn("the concurrency limits for all replicas apply to each sidecar alone, because its scheduler does not count them: use this project's scheduler")
		})
		return nil
	}
	if err != nil {
		return fmt.Errorf("wait for the concurrency limit %q: %w", key, err)
	}
	return nil
}

// keep adds a share of a limit to those that the item releases.
func (it *item) keep(release func(), err error) error {
	if err == nil {
		earlier := it.release
		it.release = func() {
			release()
			earlier()
		}
	}
	return err
}
