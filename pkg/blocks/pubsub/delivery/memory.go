package delivery

import (
	"context"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/runtime/eventmemory"
)

const (
	// maxHeld and maxHeldBytes limit the number and the total size of a topic's events in the sidecar's memory. An
	// event stays there while the app is slow, while waiting for a retry that the broker cannot make, or behind an
	// earlier event with the same ordering key.
	maxHeld      = 1000
	maxHeldBytes = 64 << 20
	// blockedAfter is how long a topic may be blocked before the sidecar logs the reason.
	blockedAfter = 5 * time.Second
)

// reserveMemory waits until the consumer has memory for an event. It returns the function that frees the memory, or nil
// if ctx ends first. A topic may hold 64 MiB and usually 1000 events. A small event counts as a thousandth of that memory
// (limitSet.minSize), so one semaphore enforces both limits. The event must also fit into the memory that all topics share.
//
// reserveMemory also warns that the topic is blocked when the events held for longer than blockedAfter reach the
// broker's limit of unacknowledged events.
func (c *Consumer) reserveMemory(ctx context.Context, d *broker.Delivery) (release func()) {
	weight := int64(min(max(len(d.Data), c.limits.Load().minSize), maxHeldBytes))
	acquired := c.memory.TryAcquire(weight)
	if !acquired {
		// The warning is delayed, because a sidecar that is only busy has memory again soon.
		warning := time.AfterFunc(blockedAfter, func() {
			c.logBlocked(fmt.Sprintf("the sidecar keeps at most %d events or %d MiB of a topic, and all of them fail, are slow, or wait for such an event with the same %s",
				maxHeld, maxHeldBytes>>20, subscription.OrderedByKey))
		})
		defer warning.Stop()
		if err := c.memory.Acquire(ctx, weight); err != nil {
			return nil
		}
	}
	account := eventmemory.Of(ctx)
	size := len(d.Data)
	if err := account.Hold(ctx, size); err != nil {
		c.memory.Release(weight)
		return nil
	}
	c.reserved.Add(weight)
	free := func() {
		account.Release(size)
		c.reserved.Add(-weight)
		c.memory.Release(weight)
	}
	window, reason := c.window(d)
	if window == 0 {
		return free
	}
	late := time.AfterFunc(blockedAfter, func() {
		overdue := c.overdue.Add(1)
		if overdue >= int64(window) {
			c.logBlocked(reason)
		}
	})
	return func() {
		inTime := late.Stop()
		if !inTime {
			c.overdue.Add(-1)
		}
		free()
	}
}

// window returns the number of unacknowledged events after which the broker stops sending, or 0 if there is no such
// limit. reason explains the limit in the warning that the topic is blocked.
func (c *Consumer) window(d *broker.Delivery) (size int, reason string) {
	s := c.current.Load()
	if s.Broadcast && d.Handler() != nil {
		return c.broker.Window, "an event fails or is slow, and later events wait for it; a retry policy with maxRetries drops a failing broadcast event"
	}
	if c.broker.OrderedReason != "" && s.OrderedBy != nil {
		return 1, c.broker.OrderedReason
	}
	if d.Batch() != nil && c.broker.Window > 0 {
		// One unacknowledged event makes its whole batch count against the broker's limit of unacknowledged events.
		// With a limit of 100 and batches of 20, 5 stuck events can therefore block the topic.
		return max(c.broker.Window/s.BatchSize(), 1), c.broker.WindowReason
	}
	return windowOf(c.broker, c.current.Load()), c.broker.WindowReason
}

// windowOf returns the number of unacknowledged events after which the broker stops sending to the subscription, or 0.
func windowOf(br *broker.Broker, s *subscription.Subscription) int {
	if s.Broadcast {
		return 0
	}
	if br.WindowGrows && s.BulkSubscribe.Enabled {
		return max(br.Window, 2*s.BatchSize())
	}
	return br.Window
}

func (c *Consumer) logOutOfMemory() {
	c.logBlocked("slow or failing events of this topic or of others fill the sidecar's memory for events; raise the sidecar's memory limit to deliver more at once")
}

func (c *Consumer) logBlocked(reason string) {
	if c.progress.limited.Load() > 0 {
		// Events are waiting for the rate or maxConcurrent that the user has set, which is no reason for a warning.
		return
	}
	c.blockedLog.Do(func() {
		c.report.Log.Warn("the topic is blocked: "+reason, "component", c.broker.Name, "topic", c.topic)
	})
}
