package scheduler_test

import (
	"fmt"
	"testing"
	"time"

	pb "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

func hourly() *pb.Job { return &pb.Job{Schedule: new("@every 1h")} }

// withObject returns a job whose data has another encoding each time.
func withObject(t *testing.T, value string) *pb.Job {
	t.Helper()
	fields := map[string]any{}
	for i := range 20 {
		fields[fmt.Sprint("key", i)] = value
	}
	object, err := structpb.NewValue(fields)
	require.NoError(t, err)
	job := hourly()
	job.Data, err = anypb.New(object)
	require.NoError(t, err)
	return job
}

func TestAnUnchangedJobKeepsItsScheduleAndAMissedFiring(t *testing.T) {
	for name, definition := range map[string]func() *pb.Job{
		"interval":          hourly,
		"cron":              func() *pb.Job { return &pb.Job{Schedule: new("0 0 * * * *")} },
		"relative due time": func() *pb.Job { return &pb.Job{Schedule: new("@every 1h"), DueTime: new("1h")} },
		"repeats":           func() *pb.Job { return &pb.Job{Schedule: new("@every 1h"), Repeats: new(uint32(3))} },
		"JSON":              func() *pb.Job { return withObject(t, "a") },
	} {
		t.Run(name, func(t *testing.T) {
			w := start(t, newStore(), scheduler.Options{})
			w.schedule(job("a"), definition())
			w.clock.Step(90 * time.Minute)
			require.NoError(t, w.stop())
			w.run()
			w.schedule(job("a"), definition())
			assertStatus(t, w.trySchedule(job("a"), definition(), false), codes.AlreadyExists, "overwrite")

			s := w.connect(shop())
			missed := s.next()
			w.schedule(job("a"), definition())
			s.respond(missed, true)
			w.schedule(job("a"), definition())
			now := w.records()[0]
			require.Equal(t, []any{uint32(1), epoch.Add(2 * time.Hour)}, []any{now.Count, now.Next})
		})
	}
}

func TestRegisteringAJobAgainRenewsItsTTL(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	expiring := &pb.Job{Schedule: new("@every 1h"), Ttl: new("5h")}
	w.schedule(job("a"), expiring)
	w.clock.Step(90 * time.Minute)
	w.schedule(job("a"), expiring)
	require.NoError(t, w.stop())
	w.run()
	require.WithinDuration(t, epoch.Add(90*time.Minute+5*time.Hour), w.records()[0].Expiration, time.Millisecond)
	require.Equal(t, epoch.Add(time.Hour), w.records()[0].Next)

	s := w.connect(shop())
	missed := s.next()
	w.clock.Step(time.Minute)
	w.schedule(job("a"), expiring)
	s.respond(missed, true)
	require.Equal(t, epoch.Add(151*time.Minute), w.records()[0].Next)
}

func TestAJobThatIsDueAtOnceFiresAtEachRegistration(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	s := w.connect(shop())
	for range 2 {
		w.schedule(job("a"), &pb.Job{Schedule: new("@every 1h"), DueTime: new("0s")})
		s.respond(s.next(), true)
		w.clock.Step(time.Minute)
	}
}

func TestOtherRegistrationsRestart(t *testing.T) {
	collapsing := hourly()
	schedulerapi.SetCollapse(collapsing)
	for name, tt := range map[string]struct {
		key         schedulerapi.Key
		first, then *pb.Job
	}{
		"one-time job":   {job("a"), in("1h"), in("1h")},
		"reminder":       {reminder("Cart", "1", "a"), hourly(), hourly()},
		"other data":     {job("a"), withObject(t, "a"), withObject(t, "b")},
		"no data":        {job("a"), withObject(t, "a"), hourly()},
		"other repeats":  {job("a"), hourly(), &pb.Job{Schedule: new("@every 1h"), Repeats: new(uint32(3))}},
		"other policy":   {job("a"), hourly(), &pb.Job{Schedule: new("@every 1h"), FailurePolicy: constant(time.Minute, nil)}},
		"collapseMissed": {job("a"), hourly(), collapsing},
	} {
		t.Run(name, func(t *testing.T) {
			w := start(t, newStore(), scheduler.Options{})
			w.schedule(tt.key, tt.first)
			w.clock.Step(30 * time.Minute)
			w.schedule(tt.key, tt.then)
			require.Equal(t, epoch.Add(90*time.Minute), w.records()[0].Next)
		})
	}
}

func TestAJobThatIsRegisteredDuringItsLastFiringStartsOver(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	once := &pb.Job{Schedule: new("@every 1h"), Repeats: new(uint32(1))}
	w.schedule(job("a"), once)
	s := w.connect(shop())
	w.clock.Step(time.Hour)
	require.Equal(t, 1, w.status().Unanswered)
	last := s.next()
	w.schedule(job("a"), once)
	s.respond(last, true)
	records := w.records()
	require.Len(t, records, 1)
	require.Equal(t, epoch.Add(2*time.Hour), records[0].Next)
}
