package kafka_test

import (
	"context"
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/pubsub/kafka"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/kafkatest"
)

// TestSubscriptionsComeAndGo starts and ends subscriptions to one topic while another topic has events.
// All events must arrive in order, and only those again whose subscription has ended before they were
// processed.
func TestSubscriptionsComeAndGo(t *testing.T) {
	t.Parallel()
	address, _ := kafkatest.Broker(t, "busy", "other")
	driver := kafka.NewPubSub(telemetry.ForDriver(telemetry.Discard()))
	t.Cleanup(func() { require.NoError(t, driver.Close()) })
	require.NoError(t, driver.Init(t.Context(), pubsub.Metadata{Base: metadata.Base{Properties: map[string]string{
		"brokers": address, "authType": "none", "consumerGroup": "app", "initialOffset": "oldest", "consumeRetryEnabled": "false",
	}}}))
	publish := func(topic string, n int) error {
		return driver.Publish(context.WithoutCancel(t.Context()), &pubsub.PublishRequest{
			Topic: topic, Data: []byte(strconv.Itoa(n)), Metadata: map[string]string{"partitionKey": "same"},
		})
	}
	// subscribe returns the events, which are processed with the result.
	subscribe := func(ctx context.Context, topic string, result func() error) <-chan string {
		events := make(chan string, 100_000)
		require.NoError(t, driver.Subscribe(ctx, pubsub.SubscribeRequest{Topic: topic}, func(_ context.Context, m *pubsub.NewMessage) error {
			events <- string(m.Data)
			return result()
		}))
		return events
	}
	requireNext := func(events <-chan string, n int) {
		t.Helper()
		select {
		case event := <-events:
			require.Equal(t, strconv.Itoa(n), event)
		case <-time.After(time.Minute):
			t.Fatal("no event ", n)
		}
	}

	busy := subscribe(t.Context(), "busy", func() error { return nil })
	running, stop := context.WithCancel(t.Context())
	defer stop()
	published := make(chan int, 1)
	go func() {
		n := 0
		for running.Err() == nil && n < cap(busy) && publish("busy", n) == nil {
			n++
		}
		published <- n
	}()
	const events = 10
	for i := range events { // all at once, so that an ended subscription could take the event of the next one
		require.NoError(t, publish("other", i))
	}
	for i := range events {
		for _, result := range []error{errors.New("the subscription has ended"), nil} {
			ctx, end := context.WithCancel(t.Context())
			requireNext(subscribe(ctx, "other", func() error {
				end()
				return result
			}), i)
		}
	}
	stop()
	n := <-published
	require.NotZero(t, n)
	for i := range n {
		requireNext(busy, i)
	}
}
