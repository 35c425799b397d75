package recovery

import (
	"context"
	"errors"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/state"
)

// RunQueues are the queues in which workflow instances wait to start, because of maxRunning or an ordering key.
// *runqueue.Queues implements it. Its methods are called from many goroutines, and block.
type RunQueues interface {
	// Review checks one queue of maxRunning or of an ordering key against the stored instances. It frees the places of
	// ended instances, so that waiting ones start even after a lost message, and applies a changed limit.
	Review(ctx context.Context, actorID string) error
	// ReviewAll calls Controller.ReviewQueue for each queue in which workflows may be waiting to start. onlyOwn skips the
	// queues of other sidecars.
	ReviewAll(ctx context.Context, onlyOwn bool) error
}

// ReviewQueue schedules a check of one queue of maxRunning or of an ordering key, which starts the waiting workflows that
// have room. Another sidecar may own the queue. ReviewQueue does not block.
func (c *Controller) ReviewQueue(actorID string, delay time.Duration) {
	c.add(task{kind: reviewQueue, runQueue: actorID}, delay)
}

// ReviewOwnQueues schedules a check of this sidecar's queues of maxRunning and of ordering keys, which starts the waiting
// workflows that have room. It does not block.
func (c *Controller) ReviewOwnQueues() { c.add(task{kind: reviewOwnQueues}, 0) }

// Reviewing reports whether a check of a queue of maxRunning or of an ordering key is due or running. Such a check can
// start waiting workflows, so `dapr test` waits for it. Retries of a failed check do not count, because they may never
// end.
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

// Cover creates the sidecar's recovery reminder if necessary, and keeps it until release is called. If this sidecar dies
// in between, another sidecar gets the reminder, resumes the app's workflows, and repairs the queues of maxRunning and of
// ordering keys.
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
