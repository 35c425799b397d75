package recovery

import (
	"context"
	"errors"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/state"
)

// RunQueues are the queues in which instances wait for their first turn. *runqueue.Queues implements it. Its methods
// are called from many goroutines, and block.
type RunQueues interface {
	// Review repairs the run queue with an actor ID, so that waiting instances start after a lost message or a raised
	// limit.
	Review(ctx context.Context, actorID string) error
	// ReviewAll calls Controller.ReviewQueue for the queues that may have waiting instances.
	ReviewAll(ctx context.Context, onlyOwn bool) error
}

// ReviewQueue queues a call of RunQueues.Review after a delay, even if another sidecar owns the run queue. It does not
// block.
func (c *Controller) ReviewQueue(actorID string, delay time.Duration) {
	c.add(task{kind: reviewQueue, runQueue: actorID}, delay)
}

// ReviewOwnQueues asks for the review of this sidecar's run queues. It does not block.
func (c *Controller) ReviewOwnQueues() { c.add(task{kind: reviewOwnQueues}, 0) }

// Reviewing reports whether the review of a run queue is due or running, so that `dapr test` can wait for it. Retries of
// a failed review do not count, because they may never end.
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
// in between, another sidecar scans the app and reviews all run queues.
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
