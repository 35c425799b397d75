package raced

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// serve subscribes an app through the block. Its declared policy has two retries.
func (r *rabbit) serve(t *testing.T, settings properties, s resource.SubscriptionSpec, handler http.HandlerFunc) (stop func()) {
	t.Helper()
	return r.serveWithGrace(t, settings, s, eventually.Limit, handler)
}

func (r *rabbit) serveWithGrace(t *testing.T, settings properties, s resource.SubscriptionSpec, grace time.Duration, handler http.HandlerFunc) (stop func()) {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	channel, err := app.New(app.Options{Port: server.Listener.Addr().(*net.TCPAddr).Port})
	require.NoError(t, err)
	metrics := telemetry.NewMetrics("app")
	rules := resiliency.NewRules("", metrics, telemetry.Discard())
	declared, err := resource.Parse("r.yaml", []byte("{apiVersion: dapr.io/v1alpha1, kind: Resiliency, metadata: {name: r}, "+
		"spec: {policies: {retries: {DefaultComponentInboundRetryPolicy: {policy: constant, duration: 1ms, maxRetries: 2}}}}}"))
	require.NoError(t, err)
	require.NoError(t, rules.Apply(t.Context(), &resource.Settings{Resources: declared}))
	block := pubsub.New(pubsub.Options{
		AppID: "app", App: channel, OnlyDeclared: true, Grace: grace, Rules: rules, Log: telemetry.Discard(), Metrics: metrics, SetReady: func(string) {},
	})
	s.PubsubName = "bus"
	s.Routes.Default = "/"
	require.NoError(t, block.Apply(t.Context(), &resource.Settings{Resources: []resource.Resource{&resource.Subscription{Spec: s}}}))
	require.NoError(t, block.Components().Open(t.Context(), component.Spec{Name: "bus", Type: "pubsub.rabbitmq", Version: "v1", Metadata: r.settings(settings)}))
	ctx, cancel := context.WithCancel(t.Context())
	var receiving sync.WaitGroup
	receiving.Go(func() { block.Receive(ctx) })
	stop = sync.OnceFunc(func() {
		cancel()
		receiving.Wait()
		require.NoError(t, block.Components().Close(context.WithoutCancel(ctx), "bus"))
	})
	t.Cleanup(stop)
	return stop
}

// Settings of pubsub.rabbitmq: enableDeadLetter, requeueInFailure.
func (r *rabbit) failedEvents(t *testing.T) {
	for topic, tt := range map[string]struct {
		component, subscription properties
		requeued                bool
	}{
		"dead-letter":  {component: properties{"enableDeadLetter": "true"}},
		"dead-ordered": {component: properties{"enableDeadLetter": "true", "requeueInFailure": "false"}, subscription: properties{"orderedBy": "type"}},
		"dropped":      {component: properties{"requeueInFailure": "false"}},
		"requeued":     {component: properties{"enableDeadLetter": "true", "requeueInFailure": "true"}, requeued: true},
		"by-default":   {requeued: true},
	} {
		var failures, successes atomic.Int32
		// With one event at a time, the good one shows that the bad one has left the queue.
		settings := merged(tt.component, properties{"prefetchCount": "1"})
		stop := r.serve(t, settings, resource.SubscriptionSpec{Topic: topic, Metadata: tt.subscription}, func(w http.ResponseWriter, req *http.Request) {
			var event struct{ ID string }
			assert.NoError(t, json.NewDecoder(req.Body).Decode(&event))
			if event.ID == "good" {
				successes.Add(1)
				return
			}
			failures.Add(1)
			w.WriteHeader(http.StatusInternalServerError)
		})
		queue := "app-" + topic
		r.awaitQueue(t, queue, 1, 0)
		d := r.open(t, nil)
		publish(t, d, topic, `{"id": "bad"}`, nil)
		publish(t, d, topic, `{"id": "good"}`, nil)
		eventually.True(t, func() bool { return successes.Load() > 0 && (!tt.requeued || failures.Load() > 3) }, "%s: the app has both events", topic)
		stop()
		if tt.requeued {
			r.take(t, retryQueue(queue))
			continue
		}
		require.EqualValues(t, 3, failures.Load(), topic)
		r.awaitQueue(t, queue, 0, 0)
		r.awaitQueue(t, retryQueue(queue), 0, 0)
		if tt.component["enableDeadLetter"] != "" {
			m := r.take(t, "dlq-"+queue)
			require.JSONEq(t, `{"id": "bad"}`, string(m.Body))
			require.Equal(t, "rejected", m.Headers["x-first-death-reason"])
		}
	}
}

func (r *rabbit) ownQueues(t *testing.T) {
	r.requireQueue(t, "dlq-app-own", true, false, amqp.Table{"x-queue-type": "quorum"})
	r.lockQueue(t, retryQueue("app-own"))
	d := r.open(t, properties{"enableDeadLetter": "true"})
	s := subscribe(t, d, "own", properties{"queueType": "quorum"})
	publish(t, d, "own", "x", nil)
	event := s.expect(t, "x")
	require.ErrorContains(t, event.Postpone(0), "RESOURCE_LOCKED", "only failed events need the retry queue")
	require.NoError(t, event.Reject())
	require.Equal(t, "x", string(r.take(t, "dlq-app-own").Body))
}

// waitingEvents checks that events still become dead letters from the retry queue, which has no dead-letter exchange.
func (r *rabbit) waitingEvents(t *testing.T) {
	d := r.open(t, properties{"enableDeadLetter": "true"})
	s := subscribe(t, d, "waiting", nil)
	publish(t, d, "waiting", "rejected", properties{"messageID": "m"})
	require.NoError(t, s.expect(t, "rejected").Postpone(0))
	require.NoError(t, s.expect(t, "rejected").Reject())
	m := r.take(t, "dlq-app-waiting")
	require.Equal(t, "m", m.MessageId)
	require.Equal(t, amqp.Table{"dapr-metadata-v1": "messageID=m"}, m.Headers, "the headers of the retry are gone")

	// A time to live of 0 lets an event pass only to a consumer that waits for it.
	publish(t, d, "waiting", "expired", properties{"ttlInSeconds": "0"})
	require.NoError(t, s.expect(t, "expired").Postpone(10*time.Millisecond))
	require.Equal(t, "expired", string(r.take(t, "dlq-app-waiting").Body))

	publish(t, d, "waiting", "homeless", nil)
	event := s.expect(t, "homeless")
	_, err := r.channel(t).QueueDelete(retryQueue("app-waiting"), false, false, false)
	require.NoError(t, err)
	require.ErrorContains(t, event.Postpone(0), "somebody has deleted the queue")
	s.end()
	require.NoError(t, subscribe(t, d, "waiting", nil).expect(t, "homeless").Postpone(0))
}

func (r *rabbit) singleConsumer(t *testing.T) {
	d := r.open(t, nil)
	s := subscribe(t, d, "single", properties{"singleActiveConsumer": "true"})
	publish(t, d, "single", "x", nil)
	require.ErrorContains(t, s.expect(t, "x").Postpone(0), "singleActiveConsumer", "all instances read the retry queue")
}

func (r *rabbit) batches(t *testing.T) {
	const size = 250
	sizes := make(chan int, size)
	s := resource.SubscriptionSpec{Topic: "batches", BulkSubscribe: resource.BulkSubscribe{Enabled: true, MaxMessagesCount: size, MaxAwaitDurationMs: 60_000}}
	r.serve(t, nil, s, func(w http.ResponseWriter, req *http.Request) {
		var batch struct{ Entries []struct{ EntryID string } }
		assert.NoError(t, json.NewDecoder(req.Body).Decode(&batch))
		var statuses []properties
		for _, entry := range batch.Entries {
			statuses = append(statuses, properties{"entryId": entry.EntryID, "status": "SUCCESS"})
		}
		json.NewEncoder(w).Encode(map[string]any{"statuses": statuses})
		sizes <- len(statuses)
	})
	r.awaitQueue(t, "app-batches", 1, 0)
	entries := numberedEntries(size)
	for i := range entries {
		entries[i].Event = []byte("{}")
	}
	require.Empty(t, publishBulk(t, r.open(t, nil), "batches", entries))
	require.Equal(t, size, next(t, sizes))
}

func (r *rabbit) handler(t *testing.T) {
	d := r.open(t, properties{"enableDeadLetter": "true"})
	handled := make(chan string, 2)
	require.NoError(t, d.Subscribe(t.Context(), contrib.SubscribeRequest{Topic: "handler"}, func(_ context.Context, m *contrib.NewMessage) error {
		if string(m.Data) == "bad" {
			return errors.New("it fails")
		}
		handled <- string(m.Data)
		return nil
	}))
	publish(t, d, "handler", "bad", nil)
	publish(t, d, "handler", "good", nil)
	require.Equal(t, "good", next(t, handled))
	require.Equal(t, "bad", string(r.take(t, "dlq-app-handler").Body))
}
