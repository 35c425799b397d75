package pubsub

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/api/eventdrop"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// rejectingConsumer returns a consumer whose app drops every event, so that it goes to the dead-letter topic.
func (l *ledger) rejectingConsumer(t *testing.T) *consumer {
	t.Helper()
	s := subscribed(t, resource.SubscriptionSpec{DeadLetterTopic: "dead", Routes: resource.Routes{Default: "/"}})
	return l.newConsumer(l.broker, s, func(context.Context, *subscription, string, *cloudEvent) error { return statusToError("DROP") })
}

// refusing is a broker that will never accept a dead letter.
type refusing struct{ *fake }

func (r refusing) PublishDeadLetter(_ context.Context, req *contrib.PublishRequest) error {
	r.published = append(r.published, req)
	return eventdrop.New(eventdrop.DeadLetterRefused, "too long")
}

func TestARefusedDeadLetterIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t, Options{}, nil)
		l.broker.PubSub = refusing{l.driver}
		l.broker.publishTarget.Declared = func() *resiliency.Policies { return &resiliency.Policies{Retry: &resiliency.Persistent} }
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.True(t, handle(ctx, t, l.rejectingConsumer(t), `{"specversion":"1.0","id":"e7"}`))
		require.Len(t, l.driver.published, 1, "the declared policy has repeated it")
		require.Equal(t, 1, l.drops(eventdrop.DeadLetterRefused))
		require.Zero(t, testutil.CollectAndCount(l.metrics.deadLetters))
		require.Regexp(t, "warn.*event dropped.*dead does not accept the event: too long.*e7.*dead_letter_refused", l.log.String())
		require.NotContains(t, l.log.String(), "moved")
	})
}

// outage is a broker that accepts nothing until it is repaired.
type outage struct {
	contrib.PubSub
	repaired atomic.Bool
}

func (o *outage) Publish(context.Context, *contrib.PublishRequest) error {
	if o.repaired.Load() {
		return nil
	}
	return errors.New("no such topic")
}

func TestADeadLetterWaitsForARepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, driver := newLedger(t, Options{}, nil), new(outage)
		l.broker.PubSub = driver
		c := l.rejectingConsumer(t)
		acknowledged := make(chan bool, 1)
		go func() { acknowledged <- handle(t.Context(), t, c, `{"specversion":"1.0","id":"e7"}`) }()
		time.Sleep(time.Hour)
		require.Empty(t, acknowledged)
		require.NotContains(t, l.log.String(), "moved")
		require.ErrorContains(t, *c.progress.failure.Load(), "cannot publish the event to the dead-letter topic dead: no such topic")

		driver.repaired.Store(true)
		require.True(t, <-acknowledged)
		require.Equal(t, 1, strings.Count(l.log.String(), "moved to the dead-letter topic"))
		require.Nil(t, c.progress.failure.Load())
		require.Zero(t, testutil.CollectAndCount(l.metrics.dropped))
	})
}

// A rebalance of Kafka waits for the handler.
func TestADriverCanTakeAWaitingDeadLetterBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t, Options{}, nil)
		l.broker.PubSub = new(outage)
		driver, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		call := &handlerCall{ctx: driver, result: make(chan error, 1)}
		e, err := l.rejectingConsumer(t).newEvent(call.delivery(&contrib.NewMessage{Data: []byte("{}")}, nil))
		require.NoError(t, err)
		subscription, unsubscribe := context.WithTimeout(t.Context(), time.Hour)
		defer unsubscribe()
		e.process(subscription)
		require.NoError(t, subscription.Err())
		require.ErrorIs(t, <-call.result, context.DeadlineExceeded)
	})
}
