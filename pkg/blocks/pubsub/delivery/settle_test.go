package delivery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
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
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing/spantest"
)

// failingWorkflows is a workflow target whose instance ids say how it fails.
type failingWorkflows struct {
	events.Routes
	busyUntil time.Time
}

func (a failingWorkflows) Start(_ context.Context, s events.Start) error {
	switch {
	case s.Key == "":
		return errors.New("the start cannot be told from a repetition")
	case s.InstanceID == "running":
		return events.ErrRunning
	}
	return events.ErrEnded
}

func (a failingWorkflows) Raise(_ context.Context, e events.Event) error {
	switch {
	case e.InstanceID == "ended":
		return events.ErrEnded
	case time.Now().Before(a.busyUntil):
		return events.ErrBacklog
	}
	return nil
}

// droppingApp responds with 404 at /missing, and drops each event at /drop, also in a batch.
func droppingApp(t *testing.T) *app.Channel {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		_, entry, _ := strings.Cut(string(body), `"entryId":"`)
		switch r.URL.Path {
		case "/missing":
			w.WriteHeader(http.StatusNotFound)
		case "/drop":
			fmt.Fprintf(w, `{"status":"DROP","statuses":[{"entryId":"%.36s","status":"DROP"}]}`, entry)
		}
	}))
	t.Cleanup(server.Close)
	channel, err := app.New(app.Options{Port: server.Listener.Addr().(*net.TCPAddr).Port})
	require.NoError(t, err)
	return channel
}

func TestEveryAcknowledgedEventIsAccountedFor(t *testing.T) {
	routes := resource.Routes{Rules: []resource.Rule{
		{Match: `event.type == "ok"`, Path: "/ok"}, {Match: `event.type == "drop"`, Path: "/drop"}, {Match: `event.type == "missing"`, Path: "/missing"},
		{Match: `event.type == "start"`, StartWorkflow: &resource.WorkflowRoute{Name: "w", ID: "event.subject"}},
		{Match: `event.type == "raise"`, RaiseEvent: &resource.WorkflowRoute{Name: "e", ID: "event.subject"}},
	}}
	channel := droppingApp(t)
	for name, tt := range map[string]struct {
		fields       string
		reason       events.DropReason
		bulk         bool
		noDeadLetter bool
	}{
		"handled":              {fields: `"type":"ok"`},
		"raised":               {fields: `"type":"raise","subject":"a"`},
		"dropped":              {fields: `"type":"drop"`, reason: events.AppDropped},
		"dropped in a batch":   {fields: `"type":"drop"`, reason: events.AppDropped, bulk: true},
		"404":                  {fields: `"type":"missing"`, reason: events.RouteNotFound},
		"404 for a batch":      {fields: `"type":"missing"`, reason: events.RouteNotFound, bulk: true},
		"unmatched":            {fields: `"type":"other"`, reason: events.NoRoute},
		"unmatched in a batch": {fields: `"type":"other"`, reason: events.NoRoute, bulk: true},
		"expired":              {fields: `"type":"ok","expiration":"2001-01-01T00:00:00Z"`, reason: events.Expired},
		"raised too late":      {fields: `"type":"raise","subject":"ended"`, reason: events.WorkflowEnded},
		"started too late":     {fields: `"type":"start","subject":"ended"`, reason: events.WorkflowEnded},
		"started twice":        {fields: `"type":"start","subject":"running"`, reason: events.WorkflowRunning, noDeadLetter: true},
	} {
		for _, deadLetterTopic := range []string{"", "dead"} {
			t.Run(name+" "+deadLetterTopic, func(t *testing.T) {
				_, tracer, finish := spantest.Start(t, false)
				l := newLedger(t, Options{App: channel, Targets: failingWorkflows{}}, nil)
				l.o.Report.Tracer = tracer
				spec := resource.SubscriptionSpec{Routes: routes, DeadLetterTopic: deadLetterTopic}
				spec.BulkSubscribe.Enabled = tt.bulk
				spec.BulkSubscribe.MaxAwaitDurationMs = 1
				c := l.newAppConsumer(l.broker, subscribed(t, spec))
				c.handlers.Add(channel.Process(), "/missing")
				require.True(t, handle(t.Context(), t, c, `{"specversion":"1.0","id":"e7",`+tt.fields+"}"))
				failures := ""
				for _, span := range finish() {
					failures += span.Tags["error"]
				}
				switch {
				case tt.reason == "":
					require.Empty(t, l.driver.published)
					require.Zero(t, testutil.CollectAndCount(l.o.Report.Metrics.Dropped))
					require.NotContains(t, l.log.String(), "e7")
					require.Empty(t, failures)
				case deadLetterTopic != "" && !tt.noDeadLetter:
					require.Len(t, l.driver.published, 1)
					require.Equal(t, "dead", l.driver.published[0].Topic)
					require.Zero(t, testutil.CollectAndCount(l.o.Report.Metrics.Dropped))
					require.InDelta(t, 1, testutil.ToFloat64(l.o.Report.Metrics.DeadLetters), 0)
					require.Regexp(t, "warn.*moved to the dead-letter topic.*e7", l.log.String())
					require.NotEmpty(t, failures)
				default:
					require.Empty(t, l.driver.published)
					require.Equal(t, 1, l.drops(tt.reason))
					require.Regexp(t, "warn.*event dropped.*e7.*"+string(tt.reason), l.log.String())
					require.Contains(t, failures, "event dropped ("+string(tt.reason)+")")
				}
			})
		}
	}
}

// Streams, gRPC apps, sessions and the outbox differ from an HTTP app only in their sender.
func TestDropsOfOtherSenders(t *testing.T) {
	for reason, err := range map[events.DropReason]error{events.AppDropped: statusToError("DROP"), events.Foreign: events.Drop(events.Foreign, "not ours")} {
		l := newLedger(t, Options{}, nil)
		s := subscribed(t, resource.SubscriptionSpec{Routes: resource.Routes{Default: "/"}})
		c := l.NewConsumer(l.broker, s, func(context.Context, *subscription.Subscription, string, Arrival) error { return err })
		require.True(t, handle(t.Context(), t, c, "{}"))
		require.Equal(t, 1, l.drops(reason))
	}
}

func TestDropsBehindAWildcard(t *testing.T) {
	for topic, reason := range map[string]events.DropReason{"secret": events.ProtectedTopic, "dead": events.NoRoute} {
		l := newLedger(t, Options{}, map[string]string{"protectedTopics": "secret"})
		l.broker.Matches = func(pattern, topic string) bool { return pattern == "t" || pattern == topic }
		s := subscribed(t, resource.SubscriptionSpec{DeadLetterTopic: "dead", Routes: resource.Routes{Rules: []resource.Rule{{Match: "false", Path: "/"}}}})
		e, err := l.NewConsumer(l.broker, s, nil).newEvent(&broker.Delivery{NewMessage: &contrib.NewMessage{Topic: topic}, Acknowledge: func() error { return nil }})
		require.NoError(t, err)
		e.process(t.Context())
		require.Equal(t, 1, l.drops(reason))
		require.Empty(t, l.driver.published)
	}
}

func TestAnEventWaitsForABacklogWithoutASlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t, Options{Targets: failingWorkflows{busyUntil: time.Now().Add(time.Hour)}}, nil)
		l.broker.Parallel = 1
		l.broker.ParallelSetting = "concurrency"
		c := l.NewConsumer(l.broker, subscribed(t, resource.SubscriptionSpec{DeadLetterTopic: "dead", Routes: resource.Routes{
			Rules: []resource.Rule{{RaiseEvent: &resource.WorkflowRoute{Name: "e", ID: "'a'"}}},
		}}), nil)
		acknowledged := make(chan bool, 1)
		go func() { acknowledged <- handle(t.Context(), t, c, `{"specversion":"1.0","id":"1"}`) }()
		time.Sleep(59 * time.Minute)
		synctest.Wait()
		require.Empty(t, acknowledged)
		require.Zero(t, usedSlots(c), "the events of other instances go on")
		require.True(t, <-acknowledged)
		require.Empty(t, l.driver.published)
	})
}

func usedSlots(c *Consumer) int {
	c.slots.mu.Lock()
	defer c.slots.mu.Unlock()
	return c.slots.running
}
