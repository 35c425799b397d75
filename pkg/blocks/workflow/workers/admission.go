package workers

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/runtime/limiter"
)

// An item needs two sets of permits: the shared ones of all replicas, and the local ones of this sidecar. It does not
// wait for one set while it holds the other, because an idle replica could use the shared permits, and work with
// another name the local ones. So it waits for one set, and takes the other only if that is free. Otherwise it releases
// the first set, and waits for the second.

// starvedAfter is the number of such rounds after which an item that cannot go to another replica keeps its local
// permits, for as long again as it has waited. Two limits that are always full would otherwise never admit it.
const starvedAfter = 5

// errTaken means that a set of permits is not free.
var errTaken = errors.New("a limit is full")

// limitSet has the shared or the local limits of an item, in the order in which it takes them.
type limitSet struct {
	limits []slots.Limit
	// needsRoom says that a worker must also have room. Turns and activities that have timed out can fill it.
	needsRoom bool
}

// admit waits until an item has the permits of all its limits. A change of the limits restarts the wait.
func (p *Pool) admit(ctx context.Context, it *item) error {
	if ctx.Value(admittedKey{}) != nil {
		return ctx.Err()
	}
	for ctx.Err() == nil {
		p.mu.Lock()
		p.followLimits()
		unchanged := p.unchanged
		shared, local, err := p.limitsOf(it)
		p.mu.Unlock()
		if err != nil {
			return err
		}
		permits, err := p.takeBoth(ctx, unchanged, it, shared, local)
		if err == nil && p.grant(unchanged, it, permits) {
			return nil
		}
		permits.Release()
		if unchanged.Err() == nil {
			return err
		}
	}
	return ctx.Err()
}

// limitsOf returns the limits for which an item waits. The caller holds mu.
func (p *Pool) limitsOf(it *item) (shared, local limitSet, _ error) {
	for _, limit := range slots.Limits(&p.limits, it.work()) {
		switch {
		case limit.PerKey: // Package activity takes it, once it knows the key.
		case limit.Shared:
			shared.limits = append(shared.limits, limit)
		default:
			local.limits = append(local.limits, limit)
		}
	}
	switch room := p.capacity(); {
	case it.inSidecar, room.Size == math.MaxInt:
	case room.Size == 0:
		return shared, local, ErrNoWorker
	default:
		local.needsRoom = len(shared.limits) > 0
		if it.reservesRoom {
			local.limits = append(local.limits, room)
		}
	}
	return shared, local, nil
}

// grant gives an item its permits, unless the limits have changed since it took them.
func (p *Pool) grant(unchanged context.Context, it *item, permits limiter.Permits) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if unchanged.Err() != nil {
		return false
	}
	it.share.Add(permits)
	p.admitted[it] = struct{}{}
	it.release = func() {
		delete(p.admitted, it)
		it.share.Release()
	}
	return true
}

// takeBoth waits for both sets of permits, until either context ends.
func (p *Pool) takeBoth(ctx, unchanged context.Context, it *item, shared, local limitSet) (limiter.Permits, error) {
	if len(shared.limits)+len(local.limits) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(unchanged, cancel)()
	switch {
	case len(shared.limits) == 0:
		return p.take(ctx, it, local)
	case len(local.limits) == 0 && !local.needsRoom:
		return p.take(ctx, it, shared)
	}
	leave, err := p.lead(ctx, it, shared.limits[0])
	if err != nil {
		return nil, err
	}
	defer leave()
	awaited, other := shared, local
	began := time.Now()
	for round := 0; ; round++ {
		first, err := p.take(ctx, it, awaited)
		if err != nil {
			return nil, err
		}
		second, err := p.try(ctx, other)
		holdsLocal, isReservation := round%2 == 1, it.instance == ""
		keepsSlot := round >= starvedAfter && holdsLocal && !isReservation
		if keepsSlot && errors.Is(err, errTaken) {
			second, err = p.takeWithin(ctx, it, other, time.Since(began))
		}
		if err == nil {
			return append(first, second...), nil
		}
		first.Release()
		if !errors.Is(err, errTaken) {
			return nil, err
		}
		awaited, other = other, awaited
	}
}

// lead waits until an item is the oldest with its name that needs both sets. If all of them alternated between the
// sets, each free slot would cost a call of the scheduler for each waiting item.
func (p *Pool) lead(ctx context.Context, it *item, first slots.Limit) (leave func(), _ error) {
	defer p.list(it, first)()
	release, err := p.lines.Acquire(ctx, it.work().Kind()+"/"+it.name, 1)
	if err != nil {
		return nil, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.leaders[it.work()] = it
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.leaders, it.work())
		release()
	}, nil
}

// take waits for all permits of a set.
func (p *Pool) take(ctx context.Context, it *item, set limitSet) (permits limiter.Permits, _ error) {
	for _, limit := range set.limits {
		unlist := p.list(it, limit)
		permit, err := p.o.Limiter.Acquire(ctx, limit.Semaphore(""))
		unlist()
		if err != nil {
			permits.Release()
			return nil, err
		}
		permits = append(permits, permit)
	}
	if !set.needsRoom {
		return permits, nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, err := p.await(ctx, it, nil, false); err != nil {
		permits.Release()
		return nil, err
	}
	p.wakeOne() // The item may not use the room.
	return permits, nil
}

// takeWithin is take, but returns errTaken after a timeout.
func (p *Pool) takeWithin(ctx context.Context, it *item, set limitSet, timeout time.Duration) (limiter.Permits, error) {
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	permits, err := p.take(waiting, it, set)
	if err != nil && waiting.Err() != nil && ctx.Err() == nil {
		return nil, errTaken
	}
	return permits, err
}

// try takes all permits of a set if they are free, and otherwise returns errTaken.
func (p *Pool) try(ctx context.Context, set limitSet) (permits limiter.Permits, _ error) {
	p.mu.Lock()
	full := set.needsRoom && !slices.ContainsFunc(p.workers, (*worker).hasRoom)
	p.mu.Unlock()
	if full {
		return nil, errTaken
	}
	for _, limit := range set.limits {
		permit, _, err := p.o.Limiter.Try(ctx, limit.Semaphore(""))
		if permit == nil {
			permits.Release()
			return nil, cmp.Or(err, errTaken)
		}
		permits = append(permits, permit)
	}
	return permits, nil
}
