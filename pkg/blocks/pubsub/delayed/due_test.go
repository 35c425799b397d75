package delayed

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/delivery"
	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// keepingScheduler has every event that it has fired.
type keepingScheduler struct{ Scheduler }

func (keepingScheduler) Outdated(context.Context, *schedulerv1.GetJobRequest, uint64) bool {
	return false
}

// scriptedDriver is a driver whose Publish is a function.
type scriptedDriver struct {
	contrib.PubSub
	publish func(ctx context.Context, topic string) error
}

func (a scriptedDriver) Publish(ctx context.Context, req *contrib.PublishRequest) error {
	return a.publish(ctx, req.Topic)
}

func openForDue(t *testing.T, publish func(ctx context.Context, topic string) error) (*Publisher, *broker.Broker) {
	t.Helper()
	log := telemetry.Discard()
	spec := component.Spec{Name: "pubsub", Type: "pubsub.fake", Version: "v1"}
	br := &broker.Broker{PubSub: scriptedDriver{publish: publish}, Name: spec.Name, PublishTarget: outbound.ToComponent(nil, spec, false, nil)}
	brokers := component.NewSet(component.Kind[*broker.Broker]{
		Category: "pubsub", Log: log, Capabilities: (*broker.Broker).Capabilities,
		Check: func(component.Spec) error { return nil },
		Open:  func(context.Context, component.Spec) (*broker.Broker, error) { return br, nil },
	})
	require.NoError(t, brokers.Open(t.Context(), spec))
	return NewPublisher(Options{
		AppID: "app1", Scheduler: keepingScheduler{}, Report: delivery.NewReporter(log, delivery.NewMetrics(telemetry.NewMetrics("app1"), ""), nil, nil),
		Open: func(e *delayedevent.Event) (*component.Instance[*broker.Broker], error) { return brokers.Get(e.PubSub) },
	}), br
}

func firingFor(t *testing.T, p *Publisher, topic string) *schedulerv1.WatchJobsResponse {
	t.Helper()
	req, err := p.Stored().Request(&delayedevent.Event{PubSub: "pubsub", Topic: topic, Key: "k", Due: time.Now(), Data: []byte("{}")})
	require.NoError(t, err)
	return &schedulerv1.WatchJobsResponse{Name: req.GetName(), Metadata: req.GetMetadata(), Data: req.GetJob().GetData()}
}

func TestADueEventGoesBackDespiteEndlessRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errDown := errors.New("down")
		p, br := openForDue(t, func(context.Context, string) error { return errDown })
		br.PublishTarget.Declared = func() *resiliency.Policies {
			return &resiliency.Policies{Retry: &resiliency.Policy{MaxRetries: -1, Wait: func(int) time.Duration { return time.Second }}}
		}
		ctx, cancel := context.WithTimeout(t.Context(), delayedevent.RetryInterval)
		defer cancel()
		require.ErrorIs(t, p.fire(ctx, ctx, firingFor(t, p, "t")), errDown)
		require.EqualError(t, p.Problem(broker.TopicName{PubSub: "pubsub", Topic: "t"}), "down")
	})
}

func TestASilentBrokerHoldsFewDueEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		p, _ := openForDue(t, func(ctx context.Context, topic string) error {
			if topic == "healthy" {
				return nil
			}
			calls.Add(1)
			<-ctx.Done()
			return ctx.Err()
		})
		// waiting fires 100 events, and returns how many of them wait for the broker.
		waiting := func(topicOf func(int) string, meanwhile func()) int {
			calls.Store(0)
			var fired sync.WaitGroup
			defer fired.Wait()
			for i := range 100 {
				firing := firingFor(t, p, topicOf(i))
				fired.Go(func() { _ = p.fire(t.Context(), t.Context(), firing) })
			}
			synctest.Wait()
			meanwhile()
			return int(calls.Load())
		}
		require.ErrorIs(t, p.fire(t.Context(), t.Context(), firingFor(t, p, "hanging")), outbound.ErrTimeout)
		require.Equal(t, maxSilentProbes, waiting(strconv.Itoa, func() {}))
		require.ErrorContains(t, p.Problem(broker.TopicName{PubSub: "pubsub", Topic: "untried"}), "no response")

		require.Equal(t, maxProbes, waiting(func(int) string { return "hanging" }, func() {
			require.NoError(t, p.fire(t.Context(), t.Context(), firingFor(t, p, "healthy")))
			require.NoError(t, p.Problem(broker.TopicName{PubSub: "pubsub", Topic: "untried"}))
		}))
	})
}

func TestADueEventOfAnotherAppIsNotPublished(t *testing.T) {
	published := 0
	p, _ := openForDue(t, func(context.Context, string) error {
		published++
		return nil
	})
	firing := firingFor(t, p, "t")
	require.NoError(t, p.fire(t.Context(), t.Context(), firing))
	firing.Metadata.AppId = "other"
	require.NoError(t, p.fire(t.Context(), t.Context(), firing))
	require.Equal(t, 1, published)
}
