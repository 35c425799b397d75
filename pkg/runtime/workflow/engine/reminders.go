package engine

import (
	"context"
	"crypto/rand"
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
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/internal/reserved"
	"github.com/hyperdapr/dapr/pkg/internal/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/steps"
	"github.com/hyperdapr/dapr/pkg/schedulerapi"
)

// The names of reminders, or how they begin. Whoever owns an instance may be a former owner by the time that the
// scheduler hears from it. So a name is never used for two purposes, and no call can replace or delete another's reminder.
const (
	recoveryPrefix = reserved.RecoveryPrefix
	timerPrefix    = "timer-"
	startPrefix    = "start-"
	retentionName  = "retention"
)

const (
	// The recovery reminder fires every recoverEvery. After slowAfter firings without a commit, it slows down.
	recoverEvery, slowRecoverEvery = 3 * time.Second, 30 * time.Second
	slowAfter                      = 20
	// refireAfter is the pause after a firing that has failed.
	refireAfter = time.Second
	// minRetention lets a caller that has started a short workflow begin to wait for its output.
	minRetention = time.Second
	// maxScheduling limits the calls that one instance makes of the scheduler at once.
	maxScheduling = 32
)

// recovery is the state of an instance's recovery reminder.
type recovery struct {
	// armed is the name of the reminder that this sidecar has created, or empty.
	armed   string
	slow    bool
	firings int
	// unsure says that the reminder is older than the loaded record, so that another owner may have deleted it.
	unsure bool
	// reviewed says that all that the history asks for has been sent from here.
	reviewed bool
}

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

// appendRetention appends the reminder that purges an instance, if there is a policy for its end.
func (in *instance) appendRetention(all []reminder, ended *event) []reminder {
	if keep, ok := in.e.retention(ended); ok {
		return append(all, reminder{name: retentionName, due: ended.GetTimestamp().AsTime().Add(max(keep, minRetention)), retention: true})
	}
	return all
}

func (e *Engine) retention(ended *event) (keep time.Duration, limited bool) {
	if e.o.Retention == nil {
		return 0, false
	}
	return e.o.Retention(ended.GetExecutionCompleted().GetWorkflowStatus())
}

// schedule creates reminders for an execution.
func (in *instance) schedule(started *event, reminders []reminder) error {
	if len(reminders) == 0 {
		return nil
	}
	group, ctx := errgroup.WithContext(in.ctx)
	group.SetLimit(maxScheduling)
	for _, r := range reminders {
		job, actorType := &schedulerv1.Job{DueTime: new(r.due.UTC().Format(time.RFC3339Nano))}, in.e.workflowType
		if r.retention {
			actorType = in.e.retentionType
			job.Data, _ = anypb.New(wrapperspb.String(executionOf(started))) // it came from a message
		}
		group.Go(func() error { return in.e.createReminder(ctx, actorType, in.id, r.name, job) })
	}
	return group.Wait()
}

func (e *Engine) createReminder(ctx context.Context, actorType, id, name string, job *schedulerv1.Job) error {
	s := e.o.Scheduler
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
	failure := fmt.Errorf("create the reminder %s of workflow instance %s: %s", name, id, status.Convert(err).Message())
	if permanent.FromScheduler(err) { // so the commit that needs it can never succeed
		return fmt.Errorf("%w: %w", record.ErrInvalid, failure)
	}
	return failure
}

// reminderNames returns the names of an instance's reminders.
func (e *Engine) reminderNames(ctx context.Context, id string) (names []string, _ error) {
	jobs, err := e.o.Scheduler.List(ctx, &schedulerv1.ListJobsRequest{Metadata: e.o.Scheduler.ReminderMetadata(e.workflowType, id)})
	if err != nil {
		return nil, fmt.Errorf("list the reminders of workflow instance %s: %s", id, status.Convert(err).Message())
	}
	for _, job := range jobs {
		name := job.GetName()
		names = append(names, name[strings.LastIndex(name, "|")+1:]) // Dapr's scheduler may give the whole key
	}
	return names, nil
}

func isRecovery(name string) bool { return strings.HasPrefix(name, recoveryPrefix) }

// Unscheduled returns the ids of the events of an instance's open timers that have no reminder, and that of its
// ExecutionStarted if the start time has none. With an error, it returns all that need one.
func (e *Engine) Unscheduled(ctx context.Context, id string, history, inbox []*protos.HistoryEvent) (ids []int32, err error) {
	started, needed := firstStart(history, inbox), make(map[string]int32)
	for _, step := range steps.Open(slices.Concat(history, inbox)) {
		for _, r := range appendTimer(nil, started, step) {
			needed[r.name] = step.GetEventId()
		}
	}
	if started.GetExecutionStarted().GetScheduledStartTimestamp() != nil && slices.Contains(inbox, started) && workflowhistory.ProgressOf(inbox).Suspension == nil {
		needed[startReminder(started).name] = -1
	}
	if len(needed) == 0 {
		return nil, nil
	}
	names, err := e.reminderNames(ctx, id)
	for _, name := range names {
		if isRecovery(name) { // it takes over when the start time has come
			name = startReminder(started).name
		}
		delete(needed, name)
	}
	return slices.Sorted(maps.Values(needed)), err
}

// drop deletes reminders in the background. One that stays does no harm.
func (e *Engine) drop(id string, names ...string) {
	if len(names) == 0 {
		return
	}
	about := e.o.Scheduler.ReminderMetadata(e.workflowType, id)
	for part := range slices.Chunk(names, (len(names)+maxScheduling-1)/maxScheduling) {
		e.working.Go(func() {
			for _, name := range part {
				if e.o.Scheduler.Delete(e.life, &schedulerv1.DeleteJobRequest{Name: name, Metadata: about}) != nil {
					return
				}
			}
		})
	}
}

// dropTimers deletes the reminders of the timers among the events with some indexes.
func (in *instance) dropTimers(started *event, history []*event, indexes []int) {
	var names []string
	for _, i := range indexes {
		for _, r := range appendTimer(nil, started, history[i]) {
			names = append(names, r.name)
		}
	}
	in.e.drop(in.id, names...)
}

// arm creates the recovery reminder, unless this sidecar has done that.
func (in *instance) arm() error {
	if in.armed != "" {
		return nil
	}
	name := recoveryPrefix + strings.ToLower(rand.Text()[:12])
	if err := in.repeat(name, recoverEvery); err != nil {
		return err
	}
	in.armed, in.slow, in.firings = name, false, 0
	return nil
}

// armForCommit is arm, but replaces a reminder that may be gone. Another owner deletes one only after a write of its
// own, so a commit cannot succeed without a reminder that is younger than the loaded record.
func (in *instance) armForCommit() error {
	old := in.armed
	if !in.unsure || old == "" {
		in.unsure = false
		return in.arm()
	}
	in.armed = ""
	if err := in.arm(); err != nil {
		in.armed = old
		return err
	}
	in.unsure = false
	in.e.drop(in.id, old)
	return nil
}

func (in *instance) repeat(name string, every time.Duration) error {
	job := &schedulerv1.Job{Schedule: new("@every " + every.String())}
	if in.e.o.ClockJumps {
		schedulerapi.SetCollapse(job)
	}
	return in.e.createReminder(in.ctx, in.e.workflowType, in.id, name, job)
}

// disarm deletes the recovery reminder of an instance that only waits.
func (in *instance) disarm() {
	if in.armed != "" && in.ctx.Err() == nil {
		in.e.drop(in.id, in.armed)
		in.armed = ""
	}
}

// remind handles the firing of a reminder.
func (e *Engine) remind(ctx context.Context, c *host.Call) error {
	name := c.Reminder.GetName()
	if c.Type == e.retentionType && name == purgedName {
		return e.reportPurge(ctx, c.Reminder.GetData())
	}
	if c.Type == e.retentionType {
		var execution wrapperspb.StringValue
		_ = c.Reminder.GetData().UnmarshalTo(&execution) // Dapr's have none
		err := e.call(ctx, address{id: c.ID, expectation: expectation{execution: execution.GetValue()}}, methodPurge, &protos.PurgeInstancesRequest{}, nil)
		if code := status.Code(err); code == codes.NotFound || code == codes.FailedPrecondition { // the id is in use again
			return nil
		}
		return err
	}
	if e.staysResting(c.ID, name) {
		return nil
	}
	r := new(request)
	r.do = func(in *instance) error {
		if name == in.armed {
			in.ownFiring()
			return nil
		}
		if timer, over := in.timerOf(name); over {
			return nil
		} else if timer != nil {
			fired := eventAt(e.o.Clock.Now())
			fired.EventType = &protos.HistoryEvent_TimerFired{
				TimerFired: &protos.TimerFiredEvent{TimerId: timer.GetEventId(), FireAt: timer.GetTimerCreated().GetFireAt()},
			}
			return in.queue(r, fired, resultPatience)
		}
		if in.start != nil && name == startReminder(in.start).name {
			in.due = true
			return in.resend()
		}
		if !in.exists() {
			e.o.Log.Warn("a reminder belongs to a workflow instance that is not in the state store: its start has failed, it was purged, or the store has lost it",
				"instance", in.id, "reminder", name)
		}
		if err := in.recover(!isRecovery(name)); err != nil {
			return err
		}
		if isRecovery(name) {
			e.drop(in.id, name)
		}
		return nil
	}
	return e.submit(ctx, c.ID, r)
}

// timerOf returns the event of the timer with a reminder's name, or nil. over says that the timer needs no firing.
func (in *instance) timerOf(name string) (timer *event, over bool) {
	number, _, _ := strings.Cut(strings.TrimPrefix(name, timerPrefix), "-")
	id, err := strconv.ParseInt(number, 10, 32)
	s, ok := in.index.steps.Get(int32(id))
	if err != nil || !ok || s.Kind != dedup.KindTimer || s.At < 0 || timerName(in.start, in.rec.History[s.At]) != name {
		return nil, false
	}
	return in.rec.History[s.At], s.Done || in.index.Ended != nil
}

// ownFiring handles a firing of the recovery reminder that finds the sidecar alive.
func (in *instance) ownFiring() {
	in.retryStalled = in.retryStalled || in.e.worthRepeating(in.tried)
	if in.firings++; in.firings < slowAfter {
		return
	}
	if !in.slow {
		in.slow = in.repeat(in.armed, slowRecoverEvery) == nil
	}
	if len(in.activities) > 0 && len(in.e.o.Activities.Unfinished(in.id)) == 0 { // their results were given up
		clear(in.activities)
		_ = in.resend() // it is armed
	}
}

// recover takes over from a former owner, which may be Dapr. It sends all that is unfinished.
func (in *instance) recover(withTimers bool) error {
	if !in.rec.Exists() {
		return nil
	}
	var reminders []reminder
	switch {
	case in.index.Ended != nil && withTimers:
		return in.schedule(in.start, in.appendRetention(nil, in.index.Ended))
	case in.index.Ended != nil:
		return in.resend()
	case withTimers:
		for _, i := range in.index.steps.Open() {
			reminders = appendTimer(reminders, in.start, in.rec.History[i])
		}
	}
	if err := in.schedule(in.start, reminders); err != nil {
		return err
	}
	in.retryStalled = true
	if err := in.resend(); err != nil {
		return err
	}
	// The former owner may only be slow. This write keeps it from making one that nobody would follow up.
	return in.commit(change{})
}

// settled returns nil if an instance that has ended has nothing more to tell others, so that its record may go.
func (in *instance) settled() error {
	if !in.reviewed && (in.start.GetExecutionStarted().GetParentInstance() != nil || slices.ContainsFunc(in.index.steps.Open(), in.concernsOthers)) {
		names, err := in.e.reminderNames(in.ctx, in.id)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(names, isRecovery) {
			if err := in.resend(); err != nil {
				return err
			}
		}
		in.reviewed = true
	}
	if len(in.effects) == 0 {
		return nil
	}
	if stuck := in.e.troublesOf(in.id); len(stuck) > 0 {
		return refuse(codes.Aborted, "the workflow instance %s has ended, but cannot tell its parent or a child: try again later, or purge it by force: %s", in.id, stuck[0].Error)
	}
	return errParked
}

func (in *instance) concernsOthers(index int) bool {
	e := in.rec.History[index]
	return e.GetChildWorkflowInstanceCreated() != nil || e.GetEventSent() != nil
}
