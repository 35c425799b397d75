package scheduler_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	pb "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// lister passes the lists of a delayedevent.Store to the scheduler, and keeps the last response.
type lister struct {
	delayedevent.Scheduler
	w    *world
	last []*pb.NamedJob
}

func (l *lister) List(ctx context.Context, req *pb.ListJobsRequest) ([]*pb.NamedJob, error) {
	res, err := l.w.ListJobs(ctx, req)
	l.last = res.GetJobs()
	return l.last, err
}

func TestDelayedEventsAreCountedWithoutSendingThem(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	direct := delayedevent.ThroughAdmin(w.Admin(), "default", "shop")
	brief := &lister{Scheduler: direct.Scheduler, w: w}
	first := time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)
	for topic, n := range map[string]int{"a": 9, "a/b": 1} {
		for i := range n { // the keys are in the opposite order of the times
			req, err := direct.Request(&delayedevent.Event{PubSub: "p", Topic: topic, Key: fmt.Sprint(n - i), Due: first.Add(time.Duration(i) * time.Hour)})
			require.NoError(t, err)
			_, err = w.ScheduleJob(t.Context(), req)
			require.NoError(t, err)
		}
	}
	for _, store := range []delayedevent.Store{direct, {Scheduler: brief, Namespace: "default", AppID: "shop"}} {
		topics, err := store.Topics(t.Context())
		require.NoError(t, err)
		require.ElementsMatch(t, []topicapi.Delayed{{PubSub: "p", Topic: "a", Events: 9, Next: first}, {PubSub: "p", Topic: "a/b", Events: 1, Next: first}}, topics)
		page, err := store.Page(t.Context(), "p", "a", "", 2)
		require.NoError(t, err)
		require.Len(t, page.Events, 2)
		require.Equal(t, []any{int64(9), "9", "8"}, []any{page.Total, page.Events[0].Key, page.Events[1].Key})
	}
	require.Len(t, brief.last, 2)
	require.Nil(t, brief.last[0].GetJob().GetData())
}

func TestDelayedEventsKeepToTheQuota(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{MaxMemory: 1 << 20, MaxNamespaceMemory: 1 << 10})
	key := schedulerapi.Key{Namespace: "default", AppID: "shop", ActorType: delayedevent.ActorType("default", "shop"), ActorID: "p/t", Name: "k"}
	assertStatus(t, w.trySchedule(key, withData(2000), true), codes.ResourceExhausted, "has no room for more")
	w.schedule(timer("default", "t"), withData(2000))
}
