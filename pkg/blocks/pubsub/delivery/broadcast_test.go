package delivery

import (
	"context"
	"errors"
	"iter"
	"testing"
	"testing/synctest"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// fixedTail has the same number of events for each call of Receive.
type fixedTail int

func (n fixedTail) Receive(ctx context.Context) (iter.Seq2[*broker.Delivery, error], func(), error) {
	return func(yield func(*broker.Delivery, error) bool) {
		for range n {
			if !yield(&broker.Delivery{NewMessage: &contrib.NewMessage{Data: []byte(`{"id":"1"}`)}}, nil) {
				return
			}
		}
		<-ctx.Done()
	}, func() {}, nil
}

func TestAPurgeEmptiesABroadcast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t, Options{}, nil)
		tails := make(chan fixedTail, 1)
		tails <- 2
		close(tails)
		l.broker.Broadcast = func(contrib.SubscribeRequest) broker.Tail { return <-tails }
		c, stop := consumeBacklog(t, l.Manager, l.broker, map[string]string{"broadcast": "true"}, func(context.Context) error { return errors.New("500") })
		defer stop()
		synctest.Wait()
		require.EqualValues(t, 2, c.Held())
		c.Resubscribe()
		synctest.Wait()
		require.Zero(t, c.Held())
	})
}

func TestABroadcastSharesNoLimit(t *testing.T) {
	limits := limitsOf(subscribed(t, resource.SubscriptionSpec{Metadata: map[string]string{"broadcast": "true", "maxConcurrent": "1", "rate": "1/1s"}}))
	require.Len(t, limits, 2)
	for _, limit := range limits {
		require.False(t, limit.Shared)
	}
}
