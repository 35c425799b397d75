package scheduler_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

func TestAJobWithAWorkflowReachesOnlyStreamsThatAskForIt(t *testing.T) {
	store := newStore()
	w := start(t, store, scheduler.Options{})
	report, definition := schedulerapi.StartWorkflow{Name: "daily report", Overlap: schedulerapi.OverlapSkip}, in("1h")
	schedulerapi.SetWorkflow(definition, report.Encode())
	w.schedule(job("report"), definition)
	w.schedule(job("plain"), in("1h"))
	assertStatus(t, w.trySchedule(reminder("Cart", "a", "report"), definition, false), codes.InvalidArgument, "a reminder cannot start a workflow")

	w = start(t, store.clone(), scheduler.Options{})
	w.clock.Step(2 * time.Hour)
	older := w.connect(shop())
	plain := older.next()
	assert.Equal(t, "plain", plain.GetName())
	older.respond(plain, true)
	assert.Empty(t, older.respondToAll(true))

	asking := shop()
	asking.AcceptJobTypes = append(asking.AcceptJobTypes, schedulerapi.WorkflowJobs)
	s := w.connect(asking)
	for range 2 { // a retry has the same time
		firing := s.next()
		got, err := schedulerapi.WorkflowOf(firing)
		require.NoError(t, err)
		assert.Equal(t, &report, got)
		assert.WithinDuration(t, epoch.Add(time.Hour), schedulerapi.Planned(firing), 0)
		s.respond(firing, false)
		w.clock.Step(time.Minute)
	}
}
