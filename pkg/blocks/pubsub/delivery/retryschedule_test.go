package delivery

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestRetriesTakeHalfOfTheSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newSlots(10, 100)
		reserve := func() time.Duration { return p.retries.reserve(retryID{}, 0, p.share(time.Second)) }
		require.Zero(t, reserve())
		time.Sleep(time.Second)
		require.Zero(t, reserve(), "one event keeps its pause")
		time.Sleep(time.Second)
		for range 1000 {
			reserve()
		}
		require.Equal(t, 1000*200*time.Millisecond, reserve())
	})
}

// retriesFirst is a broker that sends a new event only if no retry is due.
type retriesFirst struct {
	// cost is the time for each delivery, and latency is how much later than asked a retry becomes due.
	cost, latency time.Duration

	mu        sync.Mutex
	due       []*broker.Delivery
	lastPause time.Duration
	changed   chan struct{}
}

func (b *retriesFirst) delivery(id string, failures int) *broker.Delivery {
	return &broker.Delivery{
		NewMessage: &contrib.NewMessage{Data: []byte("{}")}, ID: id, Failures: failures, Acknowledge: func() error { return nil },
		Postpone: func(pause time.Duration) error {
			b.mu.Lock()
			defer b.mu.Unlock()
			b.lastPause = pause
			time.AfterFunc(pause+b.latency, func() {
				b.mu.Lock()
				defer b.mu.Unlock()
				b.due = append(b.due, b.delivery(id, failures+1))
				select {
				case b.changed <- struct{}{}:
				default:
				}
			})
			return nil
		},
	}
}

func (b *retriesFirst) takeRetry() *broker.Delivery {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.due) == 0 {
		return nil
	}
	d := b.due[0]
	b.due = slices.Delete(b.due, 0, 1)
	return d
}

// run makes so many deliveries to an app that fails at once, with a declared pause of 10 ms. It returns how many of the
// new events were among them.
func (b *retriesFirst) run(t *testing.T, events, deliveries int) (delivered int) {
	t.Helper()
	b.changed = make(chan struct{}, 1)
	s, err := subscription.New(resource.SubscriptionSpec{PubsubName: "p", Topic: "t", Routes: resource.Routes{Default: "/t"}}, subscription.Declared)
	require.NoError(t, err)
	br := plain()
	br.Behaviour = broker.Behaviour{Redelivery: broker.Counted, Parallel: 10}
	policies := &resiliency.Policies{Retry: &resiliency.Policy{MaxRetries: -1, Wait: resiliency.Constant(10 * time.Millisecond)}}
	br.AppTarget.Declared = func() *resiliency.Policies { return policies }
	mgr := managerWith(Options{}, telemetry.Discard())
	c := mgr.NewConsumer(br, s, func(context.Context, *subscription.Subscription, string, Arrival) error {
		return errors.New("it fails")
	})
	ctx, cancel := context.WithCancelCause(t.Context())
	require.NoError(t, c.dispatch(ctx, cancel, func(yield func(*broker.Delivery, error) bool) {
		for range deliveries {
			d := b.takeRetry()
			if d == nil && delivered < events {
				d = b.delivery(strconv.Itoa(delivered), 0)
				delivered++
			}
			for d == nil {
				<-b.changed
				d = b.takeRetry()
			}
			time.Sleep(b.cost)
			if !yield(d, nil) {
				return
			}
		}
	}))
	time.Sleep(time.Hour) // the timers end
	return delivered
}

func TestRetriesLeaveASlowBrokerTimeForNewEvents(t *testing.T) {
	for _, cost := range []time.Duration{2 * time.Millisecond, 10 * time.Millisecond, 80 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			const events = 1200
			require.Equal(t, events, (&retriesFirst{cost: cost}).run(t, events, 3*events), "with %s for each delivery", cost)
		})
	}
}

func TestADistantBrokerDoesNotSlowRetriesDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const events = 1200
		b := &retriesFirst{cost: 100 * time.Microsecond, latency: 50 * time.Millisecond}
		b.run(t, events, 5*events)
		require.Less(t, b.lastPause, events*2*time.Millisecond)
	})
}
