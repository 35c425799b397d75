package scheduler_test

import (
	"context"
	"testing"
	"time"

	pb "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func TestOnlyHostsReachTheRemindersOfOthers(t *testing.T) {
	failure := func(_ any, err error) error { return err }
	type call func(context.Context, *world, schedulerapi.Key) error
	for name, call := range map[string]call{
		"overwrite": func(_ context.Context, w *world, k schedulerapi.Key) error { return w.trySchedule(k, in("0s"), true) },
		"delete":    func(_ context.Context, w *world, k schedulerapi.Key) error { return w.delete(k) },
		"get": func(ctx context.Context, w *world, k schedulerapi.Key) error {
			return failure(w.GetJob(ctx, &pb.GetJobRequest{Name: k.Name, Metadata: k.Metadata()}))
		},
		"list": func(ctx context.Context, w *world, k schedulerapi.Key) error {
			return failure(w.ListJobs(ctx, &pb.ListJobsRequest{Metadata: k.Metadata()}))
		},
		"delete by name": func(ctx context.Context, w *world, k schedulerapi.Key) error {
			return failure(w.DeleteByNamePrefix(ctx, &pb.DeleteByNamePrefixRequest{Metadata: k.Metadata()}))
		},
		"delete by id": func(ctx context.Context, w *world, k schedulerapi.Key) error {
			k.ActorID = ""
			return failure(w.DeleteByMetadata(ctx, &pb.DeleteByMetadataRequest{Metadata: k.Metadata(), IdPrefixMatch: new(true)}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := start(t, newStore(), scheduler.Options{GuardReminders: true})
			own := reminder("Cart", "1", "a")
			w.schedule(own, in("0s"))
			require.NoError(t, call(t.Context(), w, own), "who has registered it needs no stream")
			w.schedule(own, in("0s"))

			other, ended := own, make(chan error, 1)
			other.AppID = "web"
			begin := func() {
				go func() { ended <- call(t.Context(), w, other) }()
				eventually.True(t, w.clock.HasWaiters, "the call waits") // no job is in the future, so the timer is the call's
			}
			w.connect(shop("Cart"))
			w.connect(&pb.WatchJobsRequestInitial{Namespace: "default", AppId: "web", ActorTypes: []string{"Page"}})
			begin()
			w.clock.Step(time.Minute)
			assertStatus(t, <-ended, codes.PermissionDenied, `"web" does not host the actor type "Cart"`)
			require.Equal(t, own, w.records()[0].Key)

			begin()
			w.connect(&pb.WatchJobsRequestInitial{Namespace: "default", AppId: "web", ActorTypes: []string{"Cart"}})
			require.NoError(t, <-ended)
		})
	}
}

func TestNoAppAddsRemindersToTheWorkflowsOfAnother(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{GuardReminders: true})
	for _, tt := range []struct {
		kind, name string
		allowed    bool
	}{
		{"workflow", "timer-1-abc", false},
		{"retentioner", "retention", false},
		{"activity", "run-activity", false},
		{"retentioner", "activity-result-1", false},
		{"workflow", "activity-result-1", true}, // Dapr's sidecars return results in that way
	} {
		key := reminder("dapr.internal.default.bank."+tt.kind, "order-1", tt.name)
		if err := w.trySchedule(key, in("1h"), false); tt.allowed {
			require.NoError(t, err)
		} else {
			assertStatus(t, err, codes.PermissionDenied, "belongs to the workflows of another app")
		}
		key.AppID = "bank"
		key.Name += "-own"
		require.NoError(t, w.trySchedule(key, in("1h"), false))
	}
}

func TestNoAppRemovesTheRemindersOfAnothersWorkflows(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{GuardReminders: true})
	result := reminder("dapr.internal.default.bank.workflow", "order-1", "activity-result-1")
	result.AppID = "bank"
	w.schedule(result, in("0s"))

	// The key of this actor type begins that of every reserved one.
	_, err := w.DeleteByMetadata(t.Context(), &pb.DeleteByMetadataRequest{Metadata: reminder("dapr", "", "").Metadata(), IdPrefixMatch: new(true)})
	require.NoError(t, err)
	foreign, ended := reminder(result.ActorType, result.ActorID, result.Name), make(chan error, 1)
	for _, call := range []func() error{
		func() error { return w.trySchedule(foreign, in("0s"), true) },
		func() error { return w.delete(foreign) },
	} {
		go func() { ended <- call() }()
		eventually.True(t, w.clock.HasWaiters, "the call waits")
		w.clock.Step(time.Minute)
		assertStatus(t, <-ended, codes.PermissionDenied, "another app has registered the reminder")
	}
	require.Len(t, w.records(), 1)
	require.Equal(t, result, w.records()[0].Key)
}

func TestNoAppLimitsTheActivitiesOfAnother(t *testing.T) {
	const activities = "dapr.internal.default.shop.activity"
	w := start(t, newStore(), scheduler.Options{GuardReminders: true})
	w.connect(&pb.WatchJobsRequestInitial{Namespace: "default", AppId: "web", ConcurrencyLimits: []*pb.ConcurrencyLimit{
		{MaxConcurrent: 1, Target: &pb.ConcurrencyLimit_Actor{Actor: &pb.ConcurrencyLimitActor{Type: activities}}},
	}})
	s := w.connect(shop(activities))
	w.schedule(reminder(activities, "1", "a"), in("0s"))
	w.schedule(reminder(activities, "2", "b"), in("0s"))
	require.ElementsMatch(t, []string{"a", "b"}, []string{s.next().GetName(), s.next().GetName()})
}
