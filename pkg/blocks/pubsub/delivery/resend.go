package delivery

import (
	"context"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// slotTimeout is how long the replay of a dead letter waits while the app is busy with other events.
const slotTimeout = time.Minute

// Resend makes one attempt to deliver a dead letter, through the routes and within the limits of the subscription.
// Nothing is retried or acknowledged.
func (c *Consumer) Resend(ctx context.Context, s *subscription.Subscription, letter *envelope.CloudEvent) error {
	e := &event{Arrival: Arrival{CloudEvent: letter}, consumer: c}
	waiting, cancel := context.WithTimeout(ctx, slotTimeout)
	defer cancel()
	defer e.releaseSlot(false)
	if err := e.acquireSlot(waiting); err != nil {
		return fmt.Errorf("%w: it has not finished its other events, or the subscription's limits have had no room, within %s", errAppUnavailable, slotTimeout)
	}
	hurried := *s
	// Dead letters are replayed one at a time, so a bulk request would wait in vain for more events.
	hurried.BulkSubscribe.MaxAwaitDurationMs = 1
	return e.attempt(ctx, &hurried)
}

// DeadLetterCount caches how many dead letters a subscription has up to a position in the dead-letter topic, so that
// the next count reads only newer messages.
type DeadLetterCount struct {
	topicapi.Count
	// Key combines the dead-letter topic and the list of replayed dead letters. A change of either invalidates the cached
	// count.
	Key     string
	Begun   time.Time
	Scanned broker.Position
}
