package cronjob

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
)

// oneJob is a scheduler with room for one job.
type oneJob struct {
	job    atomic.Pointer[schedulerv1.Job]
	once   sync.Once
	handle schedulerclient.Handler
}

func (*oneJob) JobMetadata() *schedulerv1.JobMetadata { return nil }

func (s *oneJob) HandleCrons(_ schedulerapi.Crons, h schedulerclient.Handler) {
	s.once.Do(func() { s.handle = h })
}

func (s *oneJob) Get(context.Context, *schedulerv1.GetJobRequest) (*schedulerv1.Job, error) {
	if job := s.job.Load(); job != nil {
		return job, nil
	}
	return nil, status.Error(codes.NotFound, "")
}

func (s *oneJob) Schedule(_ context.Context, req *schedulerv1.ScheduleJobRequest) error {
	if s.job.Load() != nil && !req.GetOverwrite() {
		return status.Error(codes.AlreadyExists, "")
	}
	s.job.Store(req.GetJob())
	return nil
}

func (s *oneJob) Delete(context.Context, *schedulerv1.DeleteJobRequest) error {
	s.job.Store(nil)
	return nil
}

func (s *oneJob) tick(ctx context.Context, second int64) error {
	tick := &schedulerv1.WatchJobsResponse{Name: "dapr.internal.cron.report"}
	schedulerapi.SetPlanned(tick, time.Unix(second, 0))
	return s.handle(ctx, tick)
}

func withJob(mayRead bool) (*oneJob, *Jobs) {
	s := new(oneJob)
	s.job.Store(&schedulerv1.Job{Schedule: new("@every 1h")})
	return s, New(s, func(binding string) bool { return mayRead && binding == "report" }, slog.New(slog.DiscardHandler))
}

func TestOnlyAnAbandonedJobIsDeleted(t *testing.T) {
	for name, tt := range map[string]struct {
		mayRead, deleted bool
		progress         int64
	}{
		"the component is gone":           {deleted: true},
		"the app is down":                 {mayRead: true},
		"another replica takes the ticks": {progress: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, _ := withJob(tt.mayRead)
			for second := range int64(100) {
				require.ErrorIs(t, s.tick(t.Context(), 1+second*tt.progress), schedulerclient.ErrNotDelivered)
				require.Equal(t, tt.deleted && second >= 60, s.job.Load() == nil, "%s, after %d s", name, second)
			}
		})
	}
}

func TestAReaderKeepsItsJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, jobs := withJob(true)
		timer, err := jobs.NewTimer("report", "@every 2h", Mode{CollapseMissed: true})
		require.NoError(t, err)
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		failure := errors.New("500")
		timer.Read(ctx, func(_ context.Context, planned time.Time) error {
			if planned.Unix() == 2 {
				stop()
			}
			return failure
		})
		scheduleAfter := func(wait time.Duration) string {
			time.Sleep(wait)
			synctest.Wait()
			return s.job.Load().GetSchedule()
		}
		require.Equal(t, "@every 2h", scheduleAfter(0))
		require.True(t, schedulerapi.Collapses(s.job.Load()))

		s.job.Store(&schedulerv1.Job{Schedule: new("@every 3h")})
		require.Equal(t, "@every 3h", scheduleAfter(time.Hour), "a newer replica has another schedule")
		s.job.Store(nil)
		require.Equal(t, "@every 2h", scheduleAfter(time.Minute), "the job was lost")

		require.Equal(t, failure, s.tick(t.Context(), 1))
		require.ErrorIs(t, s.tick(t.Context(), 2), schedulerclient.ErrNotDelivered, "a shutdown uses up no retry")
		require.Equal(t, "@every 2h", scheduleAfter(time.Hour))
	})
}

// slowScheduler stores a job only when proceed is closed.
type slowScheduler struct {
	*oneJob
	proceed chan struct{}
}

func (s slowScheduler) Schedule(ctx context.Context, req *schedulerv1.ScheduleJobRequest) error {
	<-s.proceed
	return s.oneJob.Schedule(ctx, req)
}

func TestAFormerScheduleDoesNotFire(t *testing.T) {
	for text, want := range map[string]string{"@every 2h": "@every 2h", "CRON_TZ=UTC 0 0 30 2 *": ""} {
		synctest.Test(t, func(t *testing.T) {
			s, jobs := withJob(true)
			slow := slowScheduler{s, make(chan struct{})}
			jobs.scheduler = slow
			timer, err := jobs.NewTimer("report", text, Mode{})
			require.NoError(t, err)
			timer.Read(t.Context(), func(context.Context, time.Time) error { return nil })
			err = s.tick(t.Context(), 1)
			close(slow.proceed)
			require.ErrorIs(t, err, schedulerclient.ErrNotDelivered)
			synctest.Wait()
			require.True(t, timer.Registered())
			require.Equal(t, want, s.job.Load().GetSchedule())
		})
	}
}

func TestAScheduleKeepsItsMeaning(t *testing.T) {
	london, err := time.LoadLocation("Europe/London")
	require.NoError(t, err)
	for text, want := range map[string]string{
		"@every 1m30s":                  "@every 1m30s",
		"@daily":                        "CRON_TZ=Europe/London @daily",
		" 30  9 * * MON":                "CRON_TZ=Europe/London 0 30 9 * * MON",
		"TZ=Local 5 30 9 * * *":         "CRON_TZ=Europe/London 5 30 9 * * *",
		"CRON_TZ=Asia/Tokyo 30 9 * * *": "CRON_TZ=Asia/Tokyo 0 30 9 * * *",
	} {
		got, err := jobSchedule(text, london)
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
	require.Equal(t, "UTC", zoneName(time.FixedZone("Local", 0)))
	_, err = jobSchedule("@daily", time.FixedZone("Local", 60))
	require.ErrorIs(t, err, errUnnamedZone)
}

func TestMode(t *testing.T) {
	mode, err := ModeOf(map[string]string{"onceperapp": "True", "collapseMissed": "false"})
	require.NoError(t, err)
	require.Equal(t, Mode{OncePerApp: true}, mode)
	_, err = ModeOf(map[string]string{"oncePerApp": "always"})
	require.ErrorContains(t, err, `oncePerApp "always" is not known`)
	_, err = ModeOf(map[string]string{"collapseMissed": "true"})
	require.ErrorContains(t, err, "needs oncePerApp")
}
