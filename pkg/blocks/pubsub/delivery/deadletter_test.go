package delivery

import (
	"context"
	"errors"
	"iter"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// rejectingConsumer returns a consumer whose app drops every event, so that it goes to the dead-letter topic.
func (l *ledger) rejectingConsumer(t *testing.T) *Consumer {
	t.Helper()
	s := subscribed(t, resource.SubscriptionSpec{DeadLetterTopic: "dead", Routes: resource.Routes{Default: "/"}})
	return l.NewConsumer(l.broker, s, func(context.Context, *subscription.Subscription, string, Arrival) error { return statusToError("DROP") })
}

// refusing is a broker that will never accept a dead letter.
type refusing struct{ *recordingDriver }

func (r refusing) PublishDeadLetter(_ context.Context, req *contrib.PublishRequest) error {
	r.published = append(r.published, req)
	return events.Drop(events.DeadLetterRefused, "too long")
}

func TestARefusedDeadLetterIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t, Options{}, nil)
		l.broker.PubSub = refusing{l.driver}
		l.broker.PublishTarget.Declared = func() *resiliency.Policies { return &resiliency.Policies{Retry: &resiliency.Persistent} }
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.True(t, handle(ctx, t, l.rejectingConsumer(t), `{"specversion":"1.0","id":"e7"}`))
		require.Len(t, l.driver.published, 1, "the declared policy has repeated it")
		require.Equal(t, 1, l.drops(events.DeadLetterRefused))
		require.Zero(t, testutil.CollectAndCount(l.o.Report.Metrics.DeadLetters))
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
		require.Zero(t, testutil.CollectAndCount(l.o.Report.Metrics.Dropped))
	})
}

// A rebalance of Kafka waits for the handler.
func TestADriverCanTakeAWaitingDeadLetterBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t, Options{}, nil)
		l.broker.PubSub = new(outage)
		driver, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		subscribed, unsubscribe := context.WithTimeout(t.Context(), time.Hour)
		defer unsubscribe()
		result := make(chan error, 1)
		events, end, err := broker.Pull(subscribed, func(_ context.Context, handler contrib.Handler) error {
			go func() { result <- handler(driver, &contrib.NewMessage{Data: []byte("{}")}) }()
			return nil
		})
		require.NoError(t, err)
		defer end()
		next, stop := iter.Pull2(events)
		defer stop()
		d, err, _ := next()
		require.NoError(t, err)
		e, err := l.rejectingConsumer(t).newEvent(d)
		require.NoError(t, err)
		e.process(subscribed)
		require.NoError(t, subscribed.Err())
		require.ErrorIs(t, <-result, context.DeadlineExceeded)
	})
}

func TestIDsOfDeadLetters(t *testing.T) {
	l := newLedger(t, Options{}, nil)
	l.broker.IgnoresKnownIDs = true
	s, err := subscription.New(resource.SubscriptionSpec{PubsubName: "pubsub", Topic: "t", DeadLetterTopic: "dead", Routes: resource.Routes{Default: "/"}}, subscription.Declared)
	require.NoError(t, err)
	c := l.NewConsumer(l.broker, s, func(context.Context, *subscription.Subscription, string, Arrival) error { return errDropped })
	for data, want := range map[string]string{
		`{"id":"1","specversion":"1.0"}`: `{"id":"1-dead","specversion":"1.0"}`,
		`{"id":"1"}`:                     `{"id":"1"}`, // the app's own data
		`text`:                           `text`,
	} {
		require.True(t, handle(t.Context(), t, c, data))
		require.Equal(t, want, string(l.driver.published[len(l.driver.published)-1].Data))
	}
}

// A dead-letter topic is for events that the app had. The others stay at the broker.
func TestEventsThatTheAppNeverGetsAreNoDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mgr := managerWith(Options{}, telemetry.Discard())
		s, err := subscription.New(resource.SubscriptionSpec{PubsubName: "p", Topic: "t", DeadLetterTopic: "dead", Routes: resource.Routes{Default: "/t"}}, subscription.Declared)
		require.NoError(t, err)
		rules := resiliency.NewRules("", telemetry.NewMetrics("app1"), telemetry.Discard())
		breaker, err := resource.Parse("r.yaml", []byte("apiVersion: dapr.io/v1alpha1\nkind: Resiliency\nmetadata: {name: r}\nspec: "+
			"{policies: {circuitBreakers: {DefaultCircuitBreakerPolicy: {trip: consecutiveFailures >= 1, timeout: 1h}}}}"))
		require.NoError(t, err)
		f := new(recordingDriver)
		br := &broker.Broker{PubSub: f, Name: "p", PublishTarget: new(outbound.Target), AppTarget: outbound.FromComponent(rules, component.Spec{Name: "p", Type: "pubsub.fake"}, nil)}
		var response error
		c := mgr.NewConsumer(br, s, func(context.Context, *subscription.Subscription, string, Arrival) error { return response })
		acknowledged := func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			return handle(ctx, t, c, `{"id":"1"}`)
		}
		for _, response = range []error{errAppUnavailable, errStreamEnded, classifyCallError(t.Context(), app.ErrBusy), errNoHandler} {
			require.False(t, acknowledged())
		}
		require.Empty(t, f.published)

		require.NoError(t, rules.Apply(t.Context(), &resource.Settings{Resources: breaker}))
		response = errors.New("failed")
		require.True(t, acknowledged())
		require.Len(t, f.published, 1, "the app had this event")
		require.False(t, acknowledged(), "the circuit breaker is open")
		require.Len(t, f.published, 1)
	})
}
