package engine

import (
	"context"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/steps"
)

// These are the names of reminders, or their prefixes, beside reservedactor.RecoveryPrefix. A sidecar may have lost an
// instance by the time its call reaches the scheduler. So no name is used for two purposes, and a late call cannot
// replace or delete a reminder that the next owner needs.
const (
	timerPrefix   = "timer-"
	startPrefix   = "start-"
	retentionName = "retention"
)

const (
	// refireAfter is how long the scheduler waits before it repeats a firing that has failed.
	refireAfter = time.Second
	// maxScheduling limits the concurrent calls from one instance to the scheduler.
	maxScheduling = 32
)

// reminder fires once.
type reminder struct {
	name string
	due  time.Time
	// retention selects RetentionType.
	retention bool
}

func fingerprint(text string) string {
	h := fnv.New64a()
	h.Write([]byte(text))
	return strconv.FormatUint(h.Sum64(), 36)
}

func timerName(started, timer *event) string {
	at := timer.GetTimerCreated().GetFireAt()
	return timerPrefix + strconv.Itoa(int(timer.GetEventId())) + "-" + fingerprint(fmt.Sprint(executionOf(started), " ", at.GetSeconds(), at.GetNanos()))
}

// appendTimer appends the reminder of an event, if that creates a timer which can fire.
func appendTimer(all []reminder, started, e *event) []reminder {
	if timer := e.GetTimerCreated(); timer != nil && !workflowhistory.Endless(e) {
		return append(all, reminder{name: timerName(started, e), due: timer.GetFireAt().AsTime()})
	}
	return all
}

func startReminder(started *event) reminder {
	return reminder{name: startPrefix + fingerprint(executionOf(started)), due: started.GetExecutionStarted().GetScheduledStartTimestamp().AsTime()}
}

func retentionReminder(expires time.Time) reminder {
	return reminder{name: retentionName, due: expires, retention: true}
}

func dueAt(t time.Time) *schedulerv1.Job {
	return &schedulerv1.Job{DueTime: new(t.UTC().Format(time.RFC3339Nano))}
}

// createReminders creates reminders for an execution.
func (e *Engine) createReminders(ctx context.Context, id string, started *event, reminders []reminder) error {
	if len(reminders) == 0 {
		return nil
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxScheduling)
	for _, r := range reminders {
		job := dueAt(r.due)
		actorType := e.workflowType
		if r.retention {
			actorType = e.retentionType
			job.Data, _ = anypb.New(wrapperspb.String(executionOf(started))) // The id came from a valid message, so it can be encoded.
		}
		group.Go(func() error { return e.createReminder(ctx, actorType, id, r.name, job) })
	}
	return group.Wait()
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

// Unscheduled returns the ids of the events of an instance's open timers that have no reminder, and that of its
// ExecutionStarted if the start time has none. With an error, it returns all that need one.
func (e *Engine) Unscheduled(ctx context.Context, id string, history, inbox []*protos.HistoryEvent) (ids []int32, err error) {
	started := firstStart(history, inbox)
	needed := make(map[string]int32)
	for _, step := range steps.Open(slices.Concat(history, inbox)) {
		for _, r := range appendTimer(nil, started, step) {
			needed[r.name] = step.GetEventId()
		}
	}
	waitsForStartTime := started.GetExecutionStarted().GetScheduledStartTimestamp() != nil && slices.Contains(inbox, started)
	if waitsForStartTime && workflowhistory.ProgressOf(inbox).Suspension == nil {
		// Once the start time has come, the mark as working replaces the reminder.
		if stored, err := e.opts.Records.Get(ctx, id); err != nil || !stored.Working {
			needed[startReminder(started).name] = -1
		}
	}
	if len(needed) == 0 {
		return nil, nil
	}
	names, err := e.reminderNames(ctx, e.workflowType, id)
	for _, name := range names {
		if isRecoveryReminder(name) {
			// So does a recovery reminder of the instance.
			name = startReminder(started).name
		}
		delete(needed, name)
	}
	return slices.Sorted(maps.Values(needed)), err
}

// deleteReminders deletes reminders in the background. It ignores errors, because an obsolete firing does no harm.
func (e *Engine) deleteReminders(id string, names ...string) {
	if len(names) == 0 {
		return
	}
	metadata := e.opts.Scheduler.ReminderMetadata(e.workflowType, id)
	perGoroutine := (len(names) + maxScheduling - 1) / maxScheduling
	for part := range slices.Chunk(names, perGoroutine) {
		e.goroutines.Go(func() {
			for _, name := range part {
				if err := e.opts.Scheduler.Delete(e.ctx, &schedulerv1.DeleteJobRequest{Name: name, Metadata: metadata}); err != nil {
					return
				}
			}
		})
	}
}

// deleteTimers deletes the reminders of the timers at some indexes of a history. It skips other events.
func (e *Engine) deleteTimers(id string, started *event, history []*event, indexes []int) {
	var names []string
	for _, i := range indexes {
		for _, r := range appendTimer(nil, started, history[i]) {
			names = append(names, r.name)
		}
	}
	e.deleteReminders(id, names...)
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
		return e.purgeExpired(ctx, c.ID, execution.GetValue())
	}
	if c.Type == e.sweeperType {
		if due, ok := parseExpiry(name); ok {
			return e.sweepExpired(ctx, due)
		}
		return e.handleSweeperFiring(ctx, c.ID, name)
	}
	handled := isRecoveryReminder(name) && e.handleOwnFiring(c.ID, name)
	if handled {
		return nil
	}
	r := new(request)
	r.do = func(in *instance) error { return in.admitReminder(r, name) }
	return e.submit(ctx, c.ID, r)
}

// admitReminder handles the firing of a reminder of WorkflowType. One that it does not know is a former owner's.
func (in *instance) admitReminder(r *request, name string) error {
	d := in.data
	if own := in.engine.claims.get(in.id).reminder; isRecoveryReminder(name) && name == own.name {
		if own.mustSlowDown() {
			in.recovery.slowDown(name)
		}
		return nil
	}
	timer, obsolete := timerOf(d, name)
	if obsolete {
		return nil
	}
	if timer != nil {
		fired := eventAt(in.engine.opts.Clock.Now())
		fired.EventType = &protos.HistoryEvent_TimerFired{
			TimerFired: &protos.TimerFiredEvent{TimerId: timer.GetEventId(), FireAt: timer.GetTimerCreated().GetFireAt()},
		}
		return in.queue(r, fired, resultSaveDelay)
	}
	if d.start != nil && name == startReminder(d.start).name {
		d.startDue = true
		return in.resend()
	}
	if !d.exists() {
		in.engine.opts.Log.Warn("a reminder belongs to a workflow instance that is not in the state store: its start has failed, it was purged, or the store has lost it",
			"instance", in.id, "reminder", name)
	}
	withTimers := !isRecoveryReminder(name)
	if err := in.takeOver(withTimers); err != nil {
		return err
	}
	if isRecoveryReminder(name) {
		in.engine.deleteReminders(in.id, name)
	}
	return nil
}

// timerOf returns the event of the timer with a reminder's name, or nil. obsolete says that the timer needs no firing.
func timerOf(d *mutableState, name string) (timer *event, obsolete bool) {
	number, _, _ := strings.Cut(strings.TrimPrefix(name, timerPrefix), "-")
	id, err := strconv.ParseInt(number, 10, 32)
	if err != nil {
		return nil, false
	}
	step, known := d.index.steps.Get(int32(id))
	if !known || step.Kind != dedup.KindTimer || step.At < 0 {
		return nil, false
	}
	timer = d.rec.History[step.At]
	if timerName(d.start, timer) != name {
		return nil, false
	}
	return timer, step.Done || d.index.Ended != nil
}
