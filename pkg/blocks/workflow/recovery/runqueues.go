package recovery

import (
	"context"
	"errors"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

// RunQueues are the queues in which workflow instances wait to start, because of maxRunning or an ordering key.
// *runqueue.Queues implements it. Its methods are called from many goroutines, and block.
type RunQueues interface {
	// Review repairs one queue in which workflows wait to start, by checking it against the stored instances. It frees
	// the slots of instances that have ended, so that waiting ones start even if the message about an end was lost. It
	// also applies a changed maxRunning limit.
	Review(ctx context.Context, actorID string) error
	// ReviewAll schedules a repair, through Controller.ReviewQueue, of each queue in which workflows may be waiting to
	// start. onlyOwn skips the queues that placement assigns to other sidecars.
	ReviewAll(ctx context.Context, onlyOwn bool) error
}

// ReviewQueue schedules a repair of one queue in which workflows wait to start because of a maxRunning limit or an
// ordering key. The repair frees the slots of ended instances, and starts waiting ones. Another sidecar may own the
// queue. ReviewQueue does not block.
func (c *Controller) ReviewQueue(actorID string, delay time.Duration) {
	c.add(task{kind: reviewQueue, runQueue: actorID}, delay)
}

// ReviewOwnQueues schedules a repair of this sidecar's queues in which workflows wait to start because of a maxRunning
// limit or an ordering key. The repair frees the slots of ended instances, and starts waiting ones. ReviewOwnQueues
// does not block.
func (c *Controller) ReviewOwnQueues() { c.add(task{kind: reviewOwnQueues}, 0) }

// Reviewing reports whether a repair is due or running for a queue in which workflows wait to start. A repair can start
// workflows, so `dapr test` does not consider the sidecar idle until the repair ends. Retries of a failed repair do not
// count, because they may never end.
func (c *Controller) Reviewing() bool {
	c.queue.mu.Lock()
	defer c.queue.mu.Unlock()
	for t, e := range c.queue.entries {
		if t.isReview() && e.active && !e.failed {
			return true
		}
	}
	return false
}

// Cover creates the sidecar's crash-recovery reminder if necessary, and keeps it until release is called. If this
// sidecar dies in between, another sidecar gets the reminder, resumes the app's workflows, and repairs the queues in
// which workflows wait to start.
func (c *Controller) Cover(ctx context.Context) (release func(), _ error) {
	release = c.hold()
	if err := c.ensureReminder(ctx); err != nil {
		release()
		return nil, err
	}
	return release, nil
}

func (t task) isReview() bool {
	return t.kind == reviewQueue || t.kind == reviewOwnQueues || t.kind == reviewAllQueues
}

func (c *Controller) review(ctx context.Context, t task) (err error) {
	if t.kind == reviewQueue {
		err = c.o.RunQueues().Review(ctx, t.runQueue)
	} else {
		err = c.o.RunQueues().ReviewAll(ctx, t.kind == reviewOwnQueues)
	}
	if errors.Is(err, state.ErrNoActorStore) {
		return nil
	}
	return err
}
