package workflow

import (
	"sync"
	"time"
)

// An event or a firing whose acknowledgement was lost comes again soon after an outage, however long that has lasted.
// Its instance must still be there to recognize it. So retention purges such an instance only after deliveries have been
// possible for a while.

const (
	// redeliveryTime is how long brokers and the scheduler get to repeat their deliveries after an outage.
	redeliveryTime = time.Minute
	// During an outage, a purge is postponed by as long as that has lasted, up to maxPostponement.
	maxPostponement = time.Hour
	// purgeMargin is the time that a postponed purge may take to begin.
	purgeMargin = 5 * time.Second
)

// outages is what a sidecar has seen of the interruptions of deliveries. It is safe for concurrent use.
type outages struct {
	mu sync.Mutex
	// began is when the current outage was noticed, or zero. lastFailure is when a delivery last found its target
	// unavailable.
	began, lastFailure time.Time
	// holdsAwake says that the app counts as busy because of a postponed purge.
	holdsAwake bool
}

func (o *outages) noteFailure() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.lastFailure = time.Now()
}

// wait returns how long a purge must be postponed because redeliveries may still arrive. receiving says whether jobs
// and subscriptions are being delivered, and since has the times at which their deliveries resumed. began is true for
// the first call in an outage.
func (o *outages) wait(receiving bool, since ...time.Time) (rest time.Duration, began bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !receiving {
		began = o.began.IsZero()
		if began {
			o.began = time.Now()
		}
		return min(max(time.Since(o.began), redeliveryTime), maxPostponement), began
	}
	o.began = time.Time{}
	for _, t := range append(since, o.lastFailure) {
		rest = max(rest, time.Until(t.Add(redeliveryTime)))
	}
	return rest, false
}

// awaitRedeliveries implements engine.Options.AwaitRedeliveries.
func (b *Block) awaitRedeliveries() time.Duration {
	if b.o.Hooks != nil { // A test that advances the clock expects each instance to be gone at its exact time.
		return 0
	}
	jobs, receiving := b.o.Scheduler.WorkflowJobsSince()
	receiving = receiving && !b.temporaryHost.active.Load()
	var events time.Time
	if source, ok := b.o.Broker.(eventSource); ok && receiving {
		events, receiving = source.WorkflowEventsSince()
	}
	rest, began := b.outages.wait(receiving, jobs, events)
	if began {
		b.log.Info("retention keeps the workflow instances that subscriptions and jobs have reached, until those deliver again")
	}
	if rest > 0 {
		b.holdAwake()
	}
	return rest
}

// eventSource is what Options.Broker may implement in addition, as the sidecar's does with *pubsub.Block.
type eventSource interface {
	WorkflowEventsSince() (since time.Time, ok bool)
}

// holdAwake keeps the app from being scaled to zero for redeliveryTime. Otherwise the postponed purge could wake it, and
// be postponed again, for ever.
func (b *Block) holdAwake() {
	o := &b.outages
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.holdsAwake {
		return
	}
	o.holdsAwake = true
	b.o.Work.Begin()
	time.AfterFunc(redeliveryTime+purgeMargin, func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.holdsAwake = false
		b.o.Work.End()
	})
}
