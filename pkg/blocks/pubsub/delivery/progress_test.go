package delivery

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
)

// hangingWorkflows takes an hour for the instance "hangs".
type hangingWorkflows struct{ failingWorkflows }

func (hangingWorkflows) Raise(_ context.Context, e events.Event) error {
	if e.InstanceID == "hangs" {
		time.Sleep(time.Hour)
	}
	return nil
}

func TestOneEventThatHangsIsReportedWhileOthersSucceed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLedger(t, Options{Targets: hangingWorkflows{}}, nil)
		l.broker.Parallel = 2
		c := l.NewConsumer(l.broker, subscribed(t, resource.SubscriptionSpec{Routes: resource.Routes{
			Rules: []resource.Rule{{RaiseEvent: &resource.WorkflowRoute{Name: "e", ID: "event.id"}}},
		}}), nil)
		l.running.all = append(l.running.all, c)
		afterASuccess := func() symptom.Subscription {
			require.True(t, handle(t.Context(), t, c, `{"specversion":"1.0","id":"quick"}`))
			return l.ListProgress()[0]
		}
		acknowledged := make(chan bool, 1)
		go func() { acknowledged <- handle(t.Context(), t, c, `{"specversion":"1.0","id":"hangs"}`) }()
		time.Sleep(slowHandler - time.Second)
		require.Zero(t, afterASuccess().Hanging)
		time.Sleep(2 * time.Second)
		require.Equal(t, symptom.Subscription{PubSub: "pubsub", Topic: "t", Moving: true, Hanging: 1}, afterASuccess())
		require.True(t, <-acknowledged)
		require.Zero(t, afterASuccess().Hanging)
	})
}
