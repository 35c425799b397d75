package delivery

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
)

func TestTheLogNamesAnAppThatDoesNotRespond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log lockedbuffer.Buffer
		mgr := managerWith(Options{}, telemetry.NewLogger(&log, telemetry.LogOptions{}))
		s, err := subscription.New(resource.SubscriptionSpec{PubsubName: "p", Topic: "t", Routes: resource.Routes{Default: "/t"}}, subscription.Declared)
		require.NoError(t, err)
		c := mgr.NewConsumer(plain(), s, func(context.Context, *subscription.Subscription, string, Arrival) error {
			time.Sleep(time.Minute)
			return nil
		})
		require.True(t, handle(t.Context(), t, c, `{"id":"1"}`))
		require.Equal(t, 1, strings.Count(log.String(), "the app has not responded to an event for 30s"))
	})
}

func TestAnAppThatNeverRespondsDoesNotBlockTheNextSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mgr := managerWith(Options{Grace: 5 * time.Second}, telemetry.Discard())
		s, err := subscription.New(resource.SubscriptionSpec{PubsubName: "p", Topic: "t", DeadLetterTopic: "dead", Routes: resource.Routes{Default: "/t"}}, subscription.Declared)
		require.NoError(t, err)
		c := mgr.NewConsumer(plain(), s, func(ctx context.Context, _ *subscription.Subscription, _ string, _ Arrival) error {
			<-ctx.Done()
			return ctx.Err()
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		start := time.Now()
		require.False(t, handle(ctx, t, c, `{"id":"1"}`))
		require.Equal(t, time.Minute+6*time.Second, time.Since(start))
	})
}
