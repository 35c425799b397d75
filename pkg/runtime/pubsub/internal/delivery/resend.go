package delivery

import (
	"context"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/internal/broker"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/internal/envelope"
	"github.com/hyperdapr/dapr/pkg/runtime/pubsub/internal/subscription"
	"github.com/hyperdapr/dapr/pkg/topicapi"
)

// slotTimeout is how long a replay waits while the app is busy with other events.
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
	hurried.BulkSubscribe.MaxAwaitDurationMs = 1 // the next dead letter comes only after the app's response
	return e.attempt(ctx, &hurried)
}

// DeadLetterCount is a count of dead letters that the next request continues.
type DeadLetterCount struct {
	topicapi.Count
	// Key has the dead-letter topic and the replay record. A change of either makes the count outdated.
	Key     string
	Begun   time.Time
	Scanned broker.Position
}
