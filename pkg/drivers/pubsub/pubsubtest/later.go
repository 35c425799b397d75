package pubsubtest

import (
	"context"
	"errors"
	"strings"
	"testing"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/delayed"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
)

// scheduler keeps the delayed events of one topic, and fires them all when the block asks for them. One goroutine uses it.
type scheduler struct {
	delayed.Scheduler // the other methods are for operators
	stored            map[string]*schedulerv1.ScheduleJobRequest
	failed            error
}

func (s *scheduler) Schedule(_ context.Context, req *schedulerv1.ScheduleJobRequest) error {
	if s.stored == nil {
		s.stored = make(map[string]*schedulerv1.ScheduleJobRequest)
	}
	s.stored[req.GetName()] = req
	return nil
}

func (s *scheduler) Delete(_ context.Context, req *schedulerv1.DeleteJobRequest) error {
	delete(s.stored, req.GetName())
	return nil
}

func (*scheduler) Outdated(context.Context, *schedulerv1.GetJobRequest, uint64) bool { return false }

func (s *scheduler) ReceiveDelayed(ctx context.Context, h schedulerclient.Handler) {
	for name, req := range s.stored {
		s.failed = errors.Join(s.failed, h(ctx, &schedulerv1.WatchJobsResponse{Name: name, Metadata: req.GetMetadata(), Data: req.GetJob().GetData()}))
	}
}

// later publishes an event for later, one that it replaces, and one that it cancels. Then it delays one that has
// arrived before.
func (f *fixture) later(t *testing.T) {
	const trace = "0af7651916cd43dd8448eb211c80319c"
	f.fail = nil
	defer f.receive(t)()
	publish := func(id string, metadata map[string]string) {
		metadata["cloudevent.id"] = id
		require.NoError(t, f.Publish(t.Context(), "pubsub", "orders", envelope.Event{
			Data: []byte{0xff, '\n'}, Metadata: metadata, Trace: envelope.Trace{Parent: "00-" + trace + "-b7ad6b7169203331-01"},
		}))
	}
	arrived := func(id string) (r request) {
		within(t, patience, "the event "+id+" does not arrive", func() bool {
			f.mu.Lock()
			defer f.mu.Unlock()
			r = f.requests[id]
			return r.body != nil
		})
		return r
	}
	absent := func(ids ...string) {
		f.mu.Lock()
		defer f.mu.Unlock()
		for _, id := range ids {
			require.NotContains(t, f.arrivals, id)
		}
	}
	publish("replaced", map[string]string{"deliverAfter": "1ms", "deliverKey": "a"})
	publish("delayed", map[string]string{"deliverAt": "2020-01-01T00:00:00Z", "deliverKey": "a", "partitionKey": "p"})
	publish("canceled", map[string]string{"deliverAfter": "1ms", "deliverKey": "b"})
	publish("cancellation", map[string]string{"deliverCancel": "true", "deliverKey": "b"})
	publish("prompt", map[string]string{})
	arrived("prompt")
	absent("delayed")

	f.Work(t.Context())
	require.NoError(t, f.scheduler.failed)
	r := arrived("delayed")
	absent("replaced", "canceled", "cancellation")
	require.Contains(t, string(r.body), `"data_base64":"/wo="`)
	require.Contains(t, r.header.Get("traceparent"), trace)
	for name := range r.header {
		require.NotContains(t, []string{"deliverat", "deliverkey"}, strings.ToLower(name))
	}

	clear(f.scheduler.stored)
	publish("prompt", map[string]string{"deliverAfter": "1ms"})
	f.Work(t.Context())
	require.NoError(t, f.scheduler.failed)
	within(t, patience, "an event that is published again with a delay does not arrive", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return f.seen["/orders"]["prompt"] >= 2
	})
}
