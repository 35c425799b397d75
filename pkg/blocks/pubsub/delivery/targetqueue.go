package delivery

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
	"github.com/hyperdapr/dapr/pkg/runtime/eventmemory"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

// A target is the actor or workflow instance to which a rule routes an event. A slow target must not hold up the events
// of other targets, so each target has a queue, and only the first events of a queue are sent. The remaining events
// count against no concurrency or rate limit. If the broker allows it, they are returned to the broker before they fill
// the sidecar's memory.

// targetKey identifies a queue of events by an actor's type and ID, or by a route and a workflow instance's ID. A
// workflow instance has a queue for each event name: the instance may refuse more "item" events until "checkout"
// arrives, so "checkout" must not wait behind them.
type targetKey struct{ name, id string }

// targetQueues has a queue of events for each actor or workflow instance, so that a slow one does not hold up the
// others. Its zero value works.
type targetQueues struct {
	// size counts the events in the queues of all actors and workflow instances, including the events being sent.
	size atomic.Int64

	mu  sync.Mutex
	all map[targetKey]*targetQueue
}

type targetQueue struct {
	key targetKey
	// active counts the events that have reached the front of the queue, and may be sent to the actor or workflow.
	active int
	// width is how many events may be active while the actor or workflow is available.
	width   int
	waiting []*ticket
	// moved is when the queue was created, or its actor or workflow last accepted or failed an event.
	moved time.Time
	// blocked says that the actor or workflow was found unavailable, and has finished no event since.
	blocked bool
}

// ticket is an event's place in the queue for one actor or workflow instance. ready is closed when the event may be
// sent.
type ticket struct {
	queue *targetQueue
	ready chan struct{}
}

// join adds an event to the queue of an actor or workflow instance, without blocking. width is how many events of the
// queue may be sent concurrently. The event may be sent at once if there is room for it within width, unless the actor
// or workflow was found unavailable.
func (qs *targetQueues) join(key targetKey, width int) *ticket {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if qs.all == nil {
		qs.all = make(map[targetKey]*targetQueue)
	}
	q := qs.all[key]
	if q == nil {
		q = &targetQueue{key: key, moved: time.Now()}
		qs.all[key] = q
	}
	qs.size.Add(1)
	t := &ticket{q, make(chan struct{})}
	q.waiting = append(q.waiting, t)
	q.width = width
	if !q.blocked {
		q.activate()
	}
	return t
}

func (q *targetQueue) activate() {
	for q.active < q.width && len(q.waiting) > 0 {
		close(q.waiting[0].ready)
		q.waiting = q.waiting[1:]
		q.active++
	}
}

func (qs *targetQueues) leave(t *ticket) {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	qs.size.Add(-1)
	q := t.queue
	if !goroutine.IsClosed(t.ready) {
		q.waiting = slices.DeleteFunc(q.waiting, func(other *ticket) bool { return other == t })
		return
	}
	q.moved = time.Now()
	q.blocked = false
	q.active--
	q.activate()
	if q.active == 0 {
		delete(qs.all, q.key)
	}
}

// stepBack makes an event whose actor or workflow instance is unavailable wait at the front of its queue again, and
// reports whether the event now waits. The only event of the queue that is still being sent does not wait, because its
// retries must detect when the instance is back.
func (qs *targetQueues) stepBack(t *ticket) bool {
	qs.mu.Lock()
	defer qs.mu.Unlock()
	if t == nil {
		return false
	}
	t.queue.blocked = true
	if t.queue.active == 1 {
		return false
	}
	t.ready = make(chan struct{})
	t.queue.active--
	t.queue.waiting = slices.Insert(t.queue.waiting, 0, t)
	return true
}

// stoppedFor returns how long the actor or workflow for which an event is queued has finished no event. It returns 0 if
// the event is in no queue.
func (qs *targetQueues) stoppedFor(t *ticket) time.Duration {
	if t == nil {
		return 0
	}
	qs.mu.Lock()
	defer qs.mu.Unlock()
	return time.Since(t.queue.moved)
}

// joinQueue queues the event behind earlier events for the same actor or workflow instance, if its rule names one. It
// does not block.
func (e *event) joinQueue(ctx context.Context) {
	if e.ticket != nil {
		return
	}
	r := e.targetRoute()
	if r == nil || r.ID == nil {
		return
	}
	id, err := r.ID.Text(ctx, e.ForTargets().At)
	if err != nil {
		// Without the ID of its actor or workflow, the event joins no queue. The attempt to deliver the event evaluates
		// the ID again, and reports the error.
		return
	}
	c := e.consumer
	if r.Target.Kind == pubsubrule.InvokeActor {
		// An actor handles one call at a time, so only one event is sent. A second event would occupy a concurrency
		// slot just to wait for the actor.
		e.ticket = c.queues.join(targetKey{r.Target.Name, id}, 1)
		return
	}
	// A workflow instance can store several events in one commit, so several are sent concurrently. Its events of one
	// name take at most half of the topic's concurrency limit, which leaves the rest to other instances and actors.
	slots, _ := c.slots.bounds()
	e.ticket = c.queues.join(targetKey{r.Path, id}, max(slots/2, 1))
}

func (e *event) leaveQueue() {
	if e.ticket != nil {
		e.consumer.queues.leave(e.ticket)
		e.ticket = nil
	}
}

// awaitTarget waits for the event's turn in the queue for its actor or workflow instance. The result is false if ctx
// has ended, or if the event was returned to the broker to make room for other events.
func (e *event) awaitTarget(ctx context.Context) bool {
	e.joinQueue(ctx)
	if e.ticket == nil || goroutine.IsClosed(e.ticket.ready) {
		return true
	}
	c := e.consumer
	e.releaseSlot(false)
	c.tracker.setAdmitted(e, false)
	if c.batcher != nil {
		c.batcher.stopWaitingFor(e.Arrival)
	}
	for !e.makeRoom(ctx) {
		select {
		case <-e.ticket.ready:
			return true
		case <-ctx.Done():
			return false
		case <-time.After(blockedAfter):
		}
	}
	return false
}

// makeRoom returns an event that is queued for a stuck actor or workflow instance to the broker, and reports whether
// the broker has taken the event. The broker counts a return as a failed delivery. So makeRoom acts only if the
// instance has finished no event for blockedAfter, and events fill over half of the topic's memory or of the broker's
// limit of unacknowledged events.
//
// For example, if the broker allows 20 unacknowledged events, 20 events for one hanging actor would stop the events for
// all other actors. So events are returned while more than 10 are queued.
func (e *event) makeRoom(ctx context.Context) bool {
	c := e.consumer
	// An event is returned only to a broker that counts deliveries for the sidecar, because other brokers may give up
	// on an event that is returned often. An event of an ordered subscription is never returned, because later events
	// would overtake it.
	returnable := c.broker.Redelivery == broker.Counted && c.current.Load().OrderedBy == nil
	allWait := c.slots.waitingForApp.Load() > 0
	if !returnable || allWait || c.queues.stoppedFor(e.ticket) < blockedAfter || !c.isHalfFull(ctx) {
		return false
	}
	delay := c.slots.retries.reserve(retryID{}, max(blockedAfter, resiliency.Persistent.Wait(e.delivery.Failures+1)), 0)
	return e.delivery.Postpone(delay) == nil
}

// isHalfFull reports whether events take more than half of the broker's limit of unacknowledged events, or of the
// topic's memory limit. ctx carries the subscription's memory account.
func (c *Consumer) isHalfFull(ctx context.Context) bool {
	if window := windowOf(c.broker, c.current.Load()); window > 0 && c.queues.size.Load() > int64(window/2) {
		return true
	}
	return c.reserved.Load() > maxHeldBytes/2 || eventmemory.Of(ctx).IsHalfFull()
}
