package pubsub

import (
	"context"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/inspect"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// Subscribed identifies one of the app's subscriptions.
type Subscribed struct{ PubSub, Topic string }

// BacklogAges asks the brokers how long the oldest unacknowledged event of each running subscription has waited. The age
// is 0 without such an event. It leaves out the subscriptions whose broker cannot tell, or fails.
func (b *Block) BacklogAges(ctx context.Context) map[Subscribed]time.Duration {
	ages := make(map[Subscribed]time.Duration)
	for _, c := range b.delivery.Consumers() {
		inspector, canTell := c.Broker().PubSub.(broker.Inspector)
		if !canTell || c.Subscription().Broadcast {
			continue
		}
		status := topicapi.Subscription{Topic: c.Topic(), Consumer: c.Broker().ConsumerID}
		inspect.CountWaiting(ctx, c.Broker(), inspector, &status)
		key := Subscribed{PubSub: c.Broker().Name, Topic: c.Topic()}
		waiting := status.Waiting
		switch {
		case waiting == nil:
		case waiting.Events == 0:
			ages[key] = 0
		case !waiting.Oldest.IsZero():
			ages[key] = max(time.Since(waiting.Oldest), 0)
		}
	}
	return ages
}
