package cronjob

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/runtime/schedulerclient"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// verifyEvery is how often a reader checks its job, which may be lost, or have the schedule of an aborted rollout.
const verifyEvery = time.Minute

// Timer is one version of a cron binding with oncePerApp.
type Timer struct {
	jobs       *Jobs
	binding    string
	cron       schedulerapi.Cron
	off        bool
	registered atomic.Bool
}

// NewTimer returns the timer of a binding whose schedule the driver has accepted. It does not call the scheduler.
func (j *Jobs) NewTimer(binding, text string, mode Mode) (*Timer, error) {
	text, err := jobSchedule(text, time.Local)
	var parsed schedule.Schedule
	if err == nil {
		parsed, err = schedule.Parse(text)
	}
	if err != nil {
		return nil, fmt.Errorf("metadata schedule, with %s: %w", oncePerApp, err)
	}
	_, fires := parsed.Next(time.Now())
	t := &Timer{jobs: j, binding: binding, off: !fires, cron: schedulerapi.Cron{Schedule: text, Collapse: mode.CollapseMissed}}
	return t, schedulerapi.ValidateName(t.job())
}

func (t *Timer) job() string { return schedulerapi.CronPrefix + t.binding }

// IsOff reports whether the schedule has no next time, as with February 30. Such a binding has no job.
func (t *Timer) IsOff() bool { return t.off }

// Registered reports whether the scheduler has confirmed the job at least once.
func (t *Timer) Registered() bool { return t.registered.Load() }

// Read returns at once. Until ctx ends, it keeps the job registered, and calls handle for this replica's ticks. An error
// of handle uses up one of the job's retries, unless it wraps schedulerclient.ErrNotDelivered. planned is zero if the
// scheduler does not send it.
func (t *Timer) Read(ctx context.Context, handle func(ctx context.Context, planned time.Time) error) {
	deliver := func(connected context.Context, tick *schedulerv1.WatchJobsResponse) error {
		if !t.Registered() { // The tick may belong to a schedule that this timer is about to replace.
			return schedulerclient.ErrNotDelivered
		}
		planned := schedulerapi.Planned(tick)
		if planned.UnixMicro() == 0 {
			planned = time.Time{}
		}
		err := handle(connected, planned)
		interrupted := ctx.Err() != nil || connected.Err() != nil
		if err != nil && interrupted {
			return schedulerclient.ErrNotDelivered
		}
		return err
	}
	if !t.off {
		t.jobs.attach(ctx, t.job(), &reader{cron: t.cron, deliver: deliver})
	}
	go t.keepRegistered(ctx)
}

func (t *Timer) keepRegistered(ctx context.Context) {
	delays := backoff.Doubling{First: 250 * time.Millisecond, Longest: 10 * time.Second, Jitter: true}
	for ctx.Err() == nil {
		pause := verifyEvery
		err := t.register(ctx)
		if err == nil {
			t.registered.Store(true)
			delays.Reset()
		} else if ctx.Err() == nil {
			err = fmt.Errorf("register the job of the cron binding: %s", status.Convert(err).Message())
			t.jobs.log.Error("cannot receive events; trying again", "component", t.binding, "error", err)
			pause = delays.Next()
		}
		driverreport.Report(ctx, "job", err)
		backoff.Sleep(ctx, pause)
	}
}

// register leaves an equal job alone, with its missed ticks. Only the first registration overwrites another schedule, or
// the old and new replicas of a rollout would take turns. Later, the scheduler replaces a schedule that no replica has.
func (t *Timer) register(ctx context.Context) error {
	scheduler := t.jobs.scheduler
	if t.off {
		if t.Registered() {
			return nil
		}
		return scheduler.Delete(ctx, &schedulerv1.DeleteJobRequest{Name: t.job(), Metadata: scheduler.JobMetadata()})
	}
	stored, err := scheduler.Get(ctx, &schedulerv1.GetJobRequest{Name: t.job(), Metadata: scheduler.JobMetadata()})
	switch status.Code(err) {
	case codes.OK:
		if stored.GetSchedule() == t.cron.Schedule && schedulerapi.Collapses(stored) == t.cron.Collapse {
			return nil
		}
	case codes.NotFound:
		if t.Registered() {
			t.jobs.log.Warn("the job of a cron binding was deleted or lost, and is created again without the ticks since then", "component", t.binding)
		}
	default:
		return err
	}
	job := &schedulerv1.Job{Schedule: new(t.cron.Schedule)}
	if t.cron.Collapse {
		schedulerapi.SetCollapse(job)
	}
	overwrite := stored != nil && !t.Registered()
	err = scheduler.Schedule(ctx, &schedulerv1.ScheduleJobRequest{Name: t.job(), Job: job, Overwrite: overwrite, Metadata: scheduler.JobMetadata()})
	if status.Code(err) == codes.AlreadyExists {
		return nil
	}
	return err
}
