package pubsub

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/internal/daprtest/keptapp"
	"github.com/hyperdapr/dapr/pkg/internal/pubsub/delayedevent"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/topicapi"
)

// keepingScheduler has every event that it has fired.
type keepingScheduler struct{ Scheduler }

func (keepingScheduler) Outdated(context.Context, *schedulerv1.GetJobRequest, uint64) bool {
	return false
}

// answering is a driver whose Publish is a function.
type answering struct {
	contrib.PubSub
	publish func(ctx context.Context, topic string) error
}

func (a answering) Publish(ctx context.Context, req *contrib.PublishRequest) error {
	return a.publish(ctx, req.Topic)
}

func openForDue(t *testing.T, publish func(ctx context.Context, topic string) error) (*Block, *broker) {
	t.Helper()
	b, br, f := openBulk(t)
	b.o.Scheduler, br.PubSub = keepingScheduler{}, answering{f, publish}
	return b, br
}

func firingFor(t *testing.T, b *Block, topic string) *schedulerv1.WatchJobsResponse {
	t.Helper()
	req, err := b.delayedStore().Request(&delayedevent.Event{PubSub: "pubsub", Topic: topic, Key: "k", Due: time.Now(), Data: []byte("{}")})
	require.NoError(t, err)
	return &schedulerv1.WatchJobsResponse{Name: req.GetName(), Metadata: req.GetMetadata(), Data: req.GetJob().GetData()}
}

func TestADueEventGoesBackDespiteEndlessRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errDown := errors.New("down")
		b, br := openForDue(t, func(context.Context, string) error { return errDown })
		br.publishTarget.Declared = func() *resiliency.Policies {
			return &resiliency.Policies{Retry: &resiliency.Policy{MaxRetries: -1, Wait: func(int) time.Duration { return time.Second }}}
		}
		ctx, cancel := context.WithTimeout(t.Context(), delayedevent.RetryInterval)
		defer cancel()
		require.ErrorIs(t, b.fire(ctx, ctx, firingFor(t, b, "t")), errDown)
		require.Equal(t, "down", b.failing.problem(topicName{"pubsub", "t"}))
	})
}

func TestASilentBrokerHoldsFewDueEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		b, _ := openForDue(t, func(ctx context.Context, topic string) error {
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
				firing := firingFor(t, b, topicOf(i))
				fired.Go(func() { _ = b.fire(t.Context(), t.Context(), firing) })
			}
			synctest.Wait()
			meanwhile()
			return int(calls.Load())
		}
		require.ErrorIs(t, b.fire(t.Context(), t.Context(), firingFor(t, b, "hanging")), outbound.ErrTimeout)
		require.Equal(t, maxSilentProbes, waiting(strconv.Itoa, func() {}))
		require.Contains(t, b.failing.problem(topicName{"pubsub", "untried"}), "no response")

		require.Equal(t, maxProbes, waiting(func(int) string { return "hanging" }, func() {
			require.NoError(t, b.fire(t.Context(), t.Context(), firingFor(t, b, "healthy")))
			require.Empty(t, b.failing.problem(topicName{"pubsub", "untried"}))
		}))
	})
}

func TestADueEventOfAnotherAppIsNotPublished(t *testing.T) {
	published := 0
	b, _ := openForDue(t, func(context.Context, string) error {
		published++
		return nil
	})
	firing := firingFor(t, b, "t")
	require.NoError(t, b.fire(t.Context(), t.Context(), firing))
	firing.Metadata.AppId = "other"
	require.NoError(t, b.fire(t.Context(), t.Context(), firing))
	require.Equal(t, 1, published)
}

// absentScheduler does not answer.
type absentScheduler struct {
	Scheduler
	inUse bool
}

func (s absentScheduler) InUse() bool { return s.inUse }

func (absentScheduler) List(context.Context, *schedulerv1.ListJobsRequest) ([]*schedulerv1.NamedJob, error) {
	return nil, status.Error(codes.Unavailable, "not available")
}

func TestASchedulerThatHasNeverAnsweredMayHaveEvents(t *testing.T) {
	b, _ := open(t, nil)
	b.o.Scheduler = absentScheduler{}
	_, err := b.cancelDelayed(httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", strings.NewReader(`{"topic": "t", "all": true}`)))
	require.ErrorContains(t, err, "not available")
	_, err = b.listDelayed(httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/?topic=t", nil))
	require.ErrorContains(t, err, "not available")
}

func TestTheSidecarOfAStoppedAppCountsNoDelayedEvents(t *testing.T) {
	b, _ := open(t, nil)
	b.o.Scheduler, b.o.Kept = absentScheduler{inUse: true}, new(keptapp.App)
	var l topicapi.Listing
	b.countDelayed(t.Context(), &l, "")
	require.Equal(t, topicapi.Listing{CanDelay: true, AppStopped: true}, l)
}
