package scheduler_test

import (
	"testing"
	"time"

	pb "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

const cronJob = "dapr.internal.cron.report"

func withCron(schedule string) *pb.WatchJobsRequestInitial {
	initial := shop()
	schedulerapi.SetCrons(initial, schedulerapi.Crons{cronJob: {Schedule: schedule}})
	return initial
}

func TestCronGoesToAReplicaWithTheBinding(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	without, with := w.connect(shop()), w.connect(withCron("@hourly"))
	w.schedule(job(cronJob), &pb.Job{Schedule: new("@hourly")})
	w.clock.Step(4 * time.Hour)
	require.Equal(t, 1, w.status().Unanswered)
	for hour := range 3 {
		firing := with.next()
		require.Equal(t, epoch.Add(time.Duration(hour+1)*time.Hour), schedulerapi.Planned(firing))
		require.False(t, schedulerapi.HasWorkflow(firing))
		with.respond(firing, true)
	}
	with.close()
	require.Equal(t, cronJob, without.next().GetName())
}

func TestCronKeepsAScheduleWhileAReplicaHasIt(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	w.connect(withCron("@daily"))
	canary := w.connect(withCron("@hourly"))
	w.schedule(job(cronJob), &pb.Job{Schedule: new("@hourly")})
	daily := &pb.Job{Schedule: new("@daily")}
	assertStatus(t, w.trySchedule(job(cronJob), daily, false), codes.AlreadyExists, cronJob)
	canary.close()
	require.NoError(t, w.trySchedule(job(cronJob), daily, false))
	require.Equal(t, "@daily", w.records()[0].Job.GetSchedule())
}
