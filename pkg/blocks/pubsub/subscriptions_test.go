package pubsub

import (
	"strings"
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
)

func TestSubscriptionsKeepTheirOrder(t *testing.T) {
	b, _ := open(t, nil)
	shown := func(topics ...string) (all string) {
		var declared []*subscription.Subscription
		for _, topic := range topics {
			declared = append(declared, &subscription.Subscription{SubscriptionSpec: resource.SubscriptionSpec{PubsubName: "p", Topic: topic}})
		}
		b.subscriptions.SetDeclared(declared)
		for _, s := range b.Subscriptions() {
			all += s.GetTopic()
		}
		return all
	}
	require.Equal(t, "cab", shown("c", "a", "b"), "as declared")
	require.Equal(t, "cab", shown("b", "c", "a"), "an operator lists them in any order")
	require.Equal(t, "abd", shown("d", "a", "b"), "new topics are last")
}

func TestMistakesInSubscriptions(t *testing.T) {
	b, _ := open(t, nil)
	for _, tt := range []struct{ match, want string }{
		{`event.type = "x"`, `f.yaml:10: spec.routes.rules[0].match: column 12 of "event.type = \"x\"": Syntax error`},
		{`evnt.type == "x"`, `column 1 of "evnt.type == \"x\"": undeclared reference to 'evnt'`},
		{`"x"`, `"\"x\"" is a string; write a condition`},
		{strings.Repeat("(", 20_000), "the expression has 20000 bytes"},
	} {
		text := "apiVersion: dapr.io/v2alpha1\nkind: Subscription\nmetadata: {name: s}\nspec:\n  pubsubname: p\n  topic: t\n  routes:\n    rules:\n    - path: /x\n      match: '" + tt.match + "'\n"
		loaded, err := resource.Parse("f.yaml", []byte(text))
		require.NoError(t, err)
		require.ErrorContains(t, b.CheckResource(loaded[0]), tt.want)
	}
}

func TestOrderedBy(t *testing.T) {
	with := func(field string) (*subscription.Subscription, error) {
		return subscription.New(resource.SubscriptionSpec{Topic: "t", Metadata: map[string]string{"orderedBy": field}}, subscription.Declared)
	}
	_, err := with("data.")
	require.ErrorContains(t, err, `orderedBy is "data."; write a field of the event, such as subject or data.orderId`)

	e, err := envelope.Parse(&contrib.NewMessage{Data: []byte(`{"subject":"x","data":{"order":{"id":12345678901234567890}}}`)}, "", "p", "t", false)
	require.NoError(t, err)
	for field, key := range map[string]string{"subject": `"x"`, "data.order.id": "12345678901234567890", "data.other": "", "subject.x": ""} {
		s, err := with(field)
		require.NoError(t, err)
		require.Equal(t, key, string(e.At(s.OrderedBy...)), field)
	}

	b, _ := open(t, nil)
	s, err := with("subject")
	require.NoError(t, err)
	br, err := b.open("pubsub")
	require.NoError(t, err)
	defer br.Release()
	require.Contains(t, subscription.Refusal(br.Component, s), "this broker cannot keep events in order: remove orderedBy")
}

func TestWorkflowEventsFlowWhileTheirSubscriptionReceives(t *testing.T) {
	b, _ := open(t, nil)
	b.ignored.brokers = map[string]bool{"pubsub": true}
	subscribe := func(component, topic string, rule resource.Rule) *subscription.Subscription {
		s, err := subscription.New(resource.SubscriptionSpec{PubsubName: component, Topic: topic, Routes: resource.Routes{Rules: []resource.Rule{rule}}}, subscription.Declared)
		require.NoError(t, err)
		return s
	}
	start := resource.Rule{StartWorkflow: &resource.WorkflowRoute{Name: "order"}}
	b.subscriptions.SetDeclared([]*subscription.Subscription{
		subscribe("pubsub", "orders", start),
		// These two never receive, and must not count.
		subscribe("missing", "orders", start),
		subscribe("pubsub", "carts", resource.Rule{InvokeActor: &resource.ActorRoute{Type: "Cart", Method: "add", ID: "event.id"}}),
	})
	synctest.Test(t, func(t *testing.T) {
		_, ok := b.WorkflowEventsSince()
		assert.False(t, ok, "there is no consumer")
		accept := make(chan struct{})
		br := &broker.Broker{Name: "pubsub", PubSub: slowBroker{accept: map[string]chan struct{}{"orders": accept}}}
		go b.delivery.NewConsumer(br, subscribe("pubsub", "orders", start), nil).Run(t.Context(), func(error) {})
		time.Sleep(time.Hour)
		_, ok = b.WorkflowEventsSince()
		assert.False(t, ok)

		close(accept)
		time.Sleep(time.Second)
		since, ok := b.WorkflowEventsSince()
		assert.True(t, ok)
		assert.Equal(t, time.Second, time.Since(since))
	})
}
