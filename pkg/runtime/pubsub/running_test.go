package pubsub

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
)

func TestWorkflowEventsFlowWhileTheirSubscriptionReceives(t *testing.T) {
	b, _ := open(t, nil)
	b.ignored.brokers = map[string]bool{"pubsub": true}
	subscribe := func(component, topic string, rule resource.Rule) *subscription {
		s, err := newSubscription(resource.SubscriptionSpec{PubsubName: component, Topic: topic, Routes: resource.Routes{Rules: []resource.Rule{rule}}}, declaredType)
		require.NoError(t, err)
		return s
	}
	start := resource.Rule{StartWorkflow: &resource.WorkflowRoute{Name: "order"}}
	b.subscriptions.setDeclared([]*subscription{
		subscribe("pubsub", "orders", start),
		// These two never receive, and must not count.
		subscribe("missing", "orders", start),
		subscribe("pubsub", "carts", resource.Rule{InvokeActor: &resource.ActorRoute{Type: "Cart", Method: "add", ID: "event.id"}}),
	})
	synctest.Test(t, func(t *testing.T) {
		_, ok := b.WorkflowEventsSince()
		assert.False(t, ok, "there is no consumer")
		c := &consumer{broker: &broker{name: "pubsub"}, topic: "orders"}
		status, _ := b.statuses.Add("pubsub", "orders", nil)
		c.reception.Store(status)
		b.running.add(c)
		status.Set(errors.New("the broker is down"))
		time.Sleep(time.Hour)
		_, ok = b.WorkflowEventsSince()
		assert.False(t, ok)

		status.Set(nil)
		time.Sleep(time.Second)
		since, ok := b.WorkflowEventsSince()
		assert.True(t, ok)
		assert.Equal(t, time.Second, time.Since(since))
	})
}
