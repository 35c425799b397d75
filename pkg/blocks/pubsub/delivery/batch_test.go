package delivery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// partitioned is a driver that lets the test call the handler of a bulk subscription.
type partitioned struct {
	recordingDriver
	handler contrib.BulkHandler
}

func (p *partitioned) BulkSubscribe(_ context.Context, _ contrib.SubscribeRequest, handler contrib.BulkHandler) error {
	p.handler = handler
	return nil
}

func TestTheBatchesOfADriverReachTheAppAsTheyAre(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mgr := managerWith(Options{App: new(app.Channel)}, telemetry.Discard())
		s, err := subscription.New(resource.SubscriptionSpec{
			PubsubName: "p", Topic: "t", Routes: resource.Routes{Default: "/t"}, BulkSubscribe: resource.BulkSubscribe{Enabled: true},
		}, subscription.Declared)
		require.NoError(t, err)
		driver := new(partitioned)
		br := plain()
		br.PubSub = driver
		br.Window = 1
		c := mgr.newAppConsumer(br, s)
		requests := make(chan string, 10)
		c.batcher.call = func(_ context.Context, _ *subscription.Subscription, _ string, entries []*entry) error {
			var ids []string
			for _, e := range entries {
				ids = append(ids, e.event.ID())
				if e.event.ID() == "bad" && len(entries) > 1 {
					e.result = errors.New("the first attempt fails")
				}
			}
			requests <- strings.Join(ids, " ")
			return nil
		}
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { c.Run(ctx, func(error) {}) })
		synctest.Wait()
		deliver := func(ids string) {
			m := &contrib.BulkMessage{Topic: "t"}
			for id := range strings.FieldsSeq(ids) {
				event := fmt.Sprintf(`{"id": %q}`, id)
				if id == "expired" {
					event = `{"expiration": "1999-01-01T00:00:00Z"}`
				}
				m.Entries = append(m.Entries, contrib.BulkMessageEntry{EntryId: id, Event: []byte(event)})
			}
			results, err := driver.handler(t.Context(), m)
			assert.NoError(t, err)
			assert.Len(t, results, len(m.Entries))
		}

		start := time.Now()
		var partitions sync.WaitGroup
		partitions.Go(func() { deliver("a b c d e f") })
		partitions.Go(func() { deliver("1 2 expired 3") })
		partitions.Wait()
		require.ElementsMatch(t, []string{"a b c d e f", "1 2 3"}, []string{<-requests, <-requests})
		require.Zero(t, time.Since(start), "the driver has waited already")

		deliver("x bad y")
		require.Len(t, requests, 2, "the handler returns after the retry")
		require.Equal(t, []string{"x bad y", "bad"}, []string{<-requests, <-requests})
		stop()
		running.Wait()
	})
}

func TestNoEventOvertakesOneThatTheDriverHasTakenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mgr := managerWith(Options{}, telemetry.Discard())
		s, err := subscription.New(resource.SubscriptionSpec{
			PubsubName: "p", Topic: "t", Routes: resource.Routes{Default: "/t"},
			BulkSubscribe: resource.BulkSubscribe{Enabled: true}, Metadata: map[string]string{subscription.OrderedByKey: "type"},
		}, subscription.Declared)
		require.NoError(t, err)
		driver := new(partitioned)
		br := plain()
		br.PubSub = driver
		partition, takeBack := context.WithCancel(t.Context())
		defer takeBack()
		var sent []string
		c := mgr.NewConsumer(br, s, func(_ context.Context, _ *subscription.Subscription, _ string, e Arrival) error {
			sent = append(sent, e.ID())
			if e.ID() != "0" {
				return nil
			}
			time.Sleep(time.Second) // the others line up behind it
			takeBack()
			return errors.New("it fails")
		})
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() { c.Run(ctx, func(error) {}) })
		synctest.Wait()

		m := &contrib.BulkMessage{Topic: "t"}
		for i := range 10 {
			m.Entries = append(m.Entries, contrib.BulkMessageEntry{Event: fmt.Appendf(nil, `{"id": "%d", "type": "same"}`, i)})
		}
		_, err = driver.handler(partition, m)
		stop()
		running.Wait()
		require.ErrorIs(t, err, context.Canceled)
		require.Equal(t, []string{"0"}, slices.Compact(sent))
	})
}

// The driver delivers no other event before the app has responded to these.
func TestABulkRequestDoesNotWaitForEventsThatCannotArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const parallel = 10
		q := newAppCaller(new(app.Channel), nil).newBatcher(&broker.Broker{Behaviour: broker.Behaviour{Parallel: parallel, ParallelSetting: "concurrency"}}, new(subscription.Subscription))
		var sizes []int
		q.call = func(_ context.Context, _ *subscription.Subscription, _ string, entries []*entry) error {
			sizes = append(sizes, len(entries))
			return nil
		}
		start := time.Now()
		var group sync.WaitGroup
		for range parallel {
			group.Go(func() {
				assert.NoError(t, q.send(t.Context(), new(subscription.Subscription), "/", Arrival{CloudEvent: new(envelope.CloudEvent)}))
			})
		}
		group.Wait()
		require.Equal(t, []int{parallel}, sizes)
		require.Zero(t, time.Since(start))
	})
}

func TestABulkRequestInOrderHardlyWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &subscription.Subscription{OrderedBy: []string{"subject"}}
		q := newAppCaller(new(app.Channel), nil).newBatcher(new(broker.Broker), s)
		q.call = func(context.Context, *subscription.Subscription, string, []*entry) error { return nil }
		start := time.Now()
		require.NoError(t, q.send(t.Context(), s, "/", Arrival{CloudEvent: new(envelope.CloudEvent)}))
		require.Equal(t, orderedWait, time.Since(start))
	})
}

// immediate is a driver that declares that batches cannot fill.
type immediate struct{ recordingDriver }

func (*immediate) Features() []contrib.Feature {
	return []contrib.Feature{contrib.FeatureBulkSubscribeImmediate}
}

func TestABatchDoesNotWaitForASerialBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		br, err := broker.Open(t.Context(), new(immediate), component.Spec{Name: "pubsub", Type: "pubsub.fake"}, broker.Options{})
		require.NoError(t, err)
		s := subscribed(t, resource.SubscriptionSpec{Routes: resource.Routes{Default: "/t"}, BulkSubscribe: resource.BulkSubscribe{Enabled: true}})
		wait := func() time.Duration {
			c := managerWith(Options{App: new(app.Channel)}, telemetry.Discard()).newAppConsumer(br, s)
			c.batcher.call = func(context.Context, *subscription.Subscription, string, []*entry) error { return nil }
			start := time.Now()
			require.True(t, handle(t.Context(), t, c, "{}"))
			return time.Since(start)
		}
		require.Equal(t, time.Millisecond, wait())
		br.Serial = func(map[string]string) bool { return false }
		require.Equal(t, time.Second, wait(), "the driver knows that the batches of this subscription can fill")
	})
}
