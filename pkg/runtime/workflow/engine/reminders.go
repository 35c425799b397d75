package engine

import (
	"context"
	"fmt"
	"strings"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

// A sidecar may have lost an instance by the time its call reaches the scheduler. So no name of a reminder is used for
// two purposes, and a late call cannot replace or delete a reminder that the next owner needs.

// refireAfter is how long the scheduler waits before it repeats a firing that has failed.
const refireAfter = time.Second

func dueAt(t time.Time) *schedulerv1.Job {
	return &schedulerv1.Job{DueTime: new(t.UTC().Format(time.RFC3339Nano))}
}

func (e *Engine) createReminder(ctx context.Context, actorType, id, name string, job *schedulerv1.Job) error {
	s := e.opts.Scheduler
	job.FailurePolicy = &commonv1.JobFailurePolicy{Policy: &commonv1.JobFailurePolicy_Constant{
		Constant: &commonv1.JobFailurePolicyConstant{Interval: durationpb.New(refireAfter)},
	}}
	if job.Schedule != nil {
		job.FailurePolicy.Policy = &commonv1.JobFailurePolicy_Drop{Drop: &commonv1.JobFailurePolicyDrop{}}
	}
	err := s.Schedule(ctx, &schedulerv1.ScheduleJobRequest{Name: name, Metadata: s.ReminderMetadata(actorType, id), Job: job, Overwrite: true})
	if err == nil {
		return nil
	}
	failure := fmt.Errorf("create the reminder %s of %s: %s", name, e.describe(actorType, id), status.Convert(err).Message())
	if permanent.FromScheduler(err) {
		// The commit that needs this reminder can never succeed, so it counts as refused by the store.
		return fmt.Errorf("%w: %w", record.ErrInvalid, failure)
	}
	return failure
}

// describe names the owner of a reminder in an error.
func (e *Engine) describe(actorType, id string) string {
	if actorType == e.sweeperType {
		return "the app's workflows"
	}
	return "workflow instance " + id
}

// reminderNames returns the names of an actor's reminders.
func (e *Engine) reminderNames(ctx context.Context, actorType, id string) (names []string, _ error) {
	jobs, err := e.opts.Scheduler.List(ctx, &schedulerv1.ListJobsRequest{Metadata: e.opts.Scheduler.ReminderMetadata(actorType, id)})
	if err != nil {
		return nil, fmt.Errorf("list the reminders of %s: %s", e.describe(actorType, id), status.Convert(err).Message())
	}
	for _, job := range jobs {
		name := job.GetName()
		names = append(names, name[strings.LastIndex(name, "|")+1:]) // Dapr's scheduler may give the whole key
	}
	return names, nil
}

// deleteReminder deletes a reminder of an instance in the background, and retries until the sidecar stops. One that is
// left stays in the scheduler until it is due, and its firing does no harm.
func (e *Engine) deleteReminder(id, name string) {
	req := &schedulerv1.DeleteJobRequest{Name: name, Metadata: e.opts.Scheduler.ReminderMetadata(e.workflowType, id)}
	e.goroutines.Go(func() {
		retryDelays := newBackoff()
		var failures failureStreak
		for {
			err := e.opts.Scheduler.Delete(e.ctx, req)
			if failures.needsWarning(e.ctx, err) {
				e.warnUndeleted.Do(func() {
					e.opts.Log.Warn("a reminder that a workflow instance no longer needs cannot be deleted, which is tried again", "instance", id, "error", err)
				})
			}
			if err == nil || permanent.FromScheduler(err) || retryDelays.Wait(e.ctx) != nil {
				return
			}
		}
	})
}

// handleReminder handles the firing of a reminder.
func (e *Engine) handleReminder(ctx context.Context, c *host.Call) error {
	name := c.Reminder.GetName()
	if c.Type == e.retentionType {
		if name == purgedName {
			return e.deliverPurgeNotice(ctx, c.Reminder.GetData())
		}
		// The data is the id of the execution that has ended. Dapr's reminders have none, and apply to any execution.
		var execution wrapperspb.StringValue
		_ = c.Reminder.GetData().UnmarshalTo(&execution)
		return e.handleRetention(ctx, c.ID, execution.GetValue())
	}
	if c.Type == e.sweeperType {
		if due, ok := parseExpiry(name); ok {
			return e.purgeAllExpired(ctx, due)
		}
		return e.reconciler.handleSidecarReminder(ctx, actorReminder{actor: c.ID, name: name})
	}
	if own := e.reconciler.get(c.ID).reminder; own != nil && own.fired(ctx, name) {
		// No owner has died.
		return nil
	}
	r := new(request)
	r.do = func(in *instance) error { return in.admitReminder(r, name) }
	return e.submit(ctx, c.ID, r)
}

// admitReminder handles the firing of a reminder of WorkflowType, other than this sidecar's recovery reminder.
func (in *instance) admitReminder(r *request, name string) error {
	if !in.data.exists() {
		in.engine.opts.Log.Warn("a reminder belongs to a workflow instance that is not in the state store: its start has failed, it was purged, or the store has lost it",
			"instance", in.id, "reminder", name)
	}
	switch {
	case isTimerReminder(name):
		return in.admitTimerReminder(r, name)
	case !isRecoveryReminder(name):
		// It is one of Dapr's.
		return in.takeOver(repairAll)
	}
	if own := in.recovery.tracked().reminder; own != nil && own.fired(in.ctx, name) {
		// It has fired while it was being created.
		return nil
	}
	if err := in.takeOver(repairWork); err != nil {
		return err
	}
	in.engine.deleteReminder(in.id, name)
	return nil
}
