package workflows

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// The kinds of steps. Only the first three take time.
const (
	ActivityStep = "activity"
	ChildStep    = "child"
	TimerStep    = "timer"
	// EventStep is an event that was raised, and ControlStep a suspension, a resumption, a stall, a retry or a termination.
	EventStep   = "event"
	ControlStep = "control"
	// DetachedStep is the start of a detached workflow, and SentStep an event for another instance.
	DetachedStep = "detached workflow"
	SentStep     = "sent event"
)

// Course is a history as people read it: each task with its result.
type Course struct {
	// TraceID is "" if the instance has no trace that was sampled.
	TraceID string
	// Steps are in the order in which they began.
	Steps []*Step

	// failure is nil unless the instance has failed.
	failure *protos.TaskFailureDetails
}

// Step is a task with its retries, or something that has happened to the instance.
type Step struct {
	Kind, Name string
	// AppID is "" unless the task runs in another app.
	AppID string
	Input string
	// Due is when a timer fires.
	Due time.Time
	// Attempts is not empty. A task that repeats a failed one, with the same name and input, is its next attempt.
	Attempts []*Attempt

	// counted is the number of attempts if the sidecar knows of more than the history has, and otherwise 0.
	counted int
}

// Attempt is one run of a task.
type Attempt struct {
	// EventID is that from which a rerun starts.
	EventID int32
	// End is zero while there is no result.
	Begin, End time.Time
	// Instance is the id of a child, of a detached workflow, or of the receiver of an event.
	Instance string
	Output   string
	Failed   bool
	// Cancelled says that a timer has ended before its due time, as the timeout of a wait does when its event arrives.
	Cancelled bool
	// Lost says that a timer is open, but that the workflow has gone on without it.
	Lost bool
	// Error, ErrorType and StackTrace may be empty, also after a failure.
	Error, ErrorType, StackTrace string
	// RetryAt is the end of the pause between a failure and the next attempt. It is zero if there is no such pause.
	RetryAt time.Time
}

// Last returns the latest attempt.
func (s *Step) Last() *Attempt { return s.Attempts[len(s.Attempts)-1] }

// Count returns the number of attempts. After Course.AddFailures, that of a failed step includes those of activityRetries.
func (s *Step) Count() int { return max(len(s.Attempts), s.counted) }

// Course returns the steps of an instance.
func (a *App) Course(ctx context.Context, id string) (Course, error) {
	b := newCourseBuilder()
	_, err := a.eachEvent(ctx, id, b.add)
	return b.finish(), err
}

// task is what all attempts of a step have in common.
type task struct{ kind, name, app, input string }

type courseBuilder struct {
	Course
	waits   workflowhistory.Waits
	retries workflowhistory.Retries
	races   workflowhistory.Races
	open    map[int32]*Step
	// cancelled has the timeouts whose waits seem to be over, by their IDs.
	cancelled map[int32]*Attempt
	// pauses has the attempts by the ID of the retry timer that follows them.
	pauses map[int32]*Attempt
	failed map[task][]*Step
	byCall map[*workflowhistory.Call]*Step
	// fired has the timers that have fired in the current turn.
	fired []*Step
}

func newCourseBuilder() *courseBuilder {
	return &courseBuilder{
		open: map[int32]*Step{}, cancelled: map[int32]*Attempt{}, pauses: map[int32]*Attempt{}, failed: map[task][]*Step{}, byCall: map[*workflowhistory.Call]*Step{},
	}
}

// finish marks the timers that have lost their race, and returns the course.
func (b *courseBuilder) finish() Course {
	for id := range b.races.Lost() {
		if s := b.open[id]; s != nil {
			s.Last().Lost = true
		} else if failed := b.pauses[id]; failed != nil {
			failed.RetryAt = time.Time{}
		}
	}
	return b.Course
}

func (b *courseBuilder) add(e *protos.HistoryEvent) {
	b.races.Add(e)
	b.retries.Add(e)
	timer, ended := b.waits.Add(e)
	if ended {
		b.cancel(e, timer.ID)
	}
	b.restoreTimeout(e)
	b.addStep(e)
}

func (b *courseBuilder) cancel(e *protos.HistoryEvent, id int32) {
	if s := b.end(e, id, ""); s != nil {
		s.Last().Cancelled = true
		b.cancelled[id] = s.Last()
	}
}

// restoreTimeout shows a canceled timeout as fired if e is the workflow's reaction to it. Another wait has then got the event.
func (b *courseBuilder) restoreTimeout(e *protos.HistoryEvent) {
	_, begins := workflowhistory.KindOf(e)
	reacts := begins || e.GetExecutionCompleted() != nil
	cause := b.waits.Cause()
	if !reacts || cause.GetTimerFired() == nil {
		return
	}
	if a := b.cancelled[cause.GetTimerFired().GetTimerId()]; a != nil {
		a.Cancelled, a.End = false, cause.GetTimestamp().AsTime()
	}
}

func (b *courseBuilder) addStep(e *protos.HistoryEvent) {
	switch event := e.GetEventType().(type) {
	case *protos.HistoryEvent_WorkflowStarted:
		b.fired = nil
	case *protos.HistoryEvent_ExecutionStarted:
		b.TraceID = sampledTrace(event.ExecutionStarted.GetParentTraceContext().GetTraceParent())
	case *protos.HistoryEvent_ExecutionCompleted:
		b.failure = event.ExecutionCompleted.GetFailureDetails()
	case *protos.HistoryEvent_TaskScheduled:
		b.begin(e, ActivityStep, event.TaskScheduled.GetName(), event.TaskScheduled.GetInput().GetValue())
	case *protos.HistoryEvent_ChildWorkflowInstanceCreated:
		child := event.ChildWorkflowInstanceCreated
		b.begin(e, ChildStep, child.GetName(), child.GetInput().GetValue()).Last().Instance = child.GetInstanceId()
	case *protos.HistoryEvent_TimerCreated:
		b.beginTimer(e, event.TimerCreated)
	case *protos.HistoryEvent_TaskCompleted:
		b.end(e, event.TaskCompleted.GetTaskScheduledId(), event.TaskCompleted.GetResult().GetValue())
	case *protos.HistoryEvent_ChildWorkflowInstanceCompleted:
		b.end(e, event.ChildWorkflowInstanceCompleted.GetTaskScheduledId(), event.ChildWorkflowInstanceCompleted.GetResult().GetValue())
	case *protos.HistoryEvent_TimerFired:
		if s := b.end(e, event.TimerFired.GetTimerId(), ""); s != nil {
			b.fired = append(b.fired, s)
		}
	case *protos.HistoryEvent_TaskFailed:
		b.fail(e, event.TaskFailed.GetTaskScheduledId(), event.TaskFailed.GetFailureDetails())
	case *protos.HistoryEvent_ChildWorkflowInstanceFailed:
		b.fail(e, event.ChildWorkflowInstanceFailed.GetTaskScheduledId(), event.ChildWorkflowInstanceFailed.GetFailureDetails())
	case *protos.HistoryEvent_EventRaised:
		b.moment(e, EventStep, event.EventRaised.GetName(), event.EventRaised.GetInput().GetValue())
	case *protos.HistoryEvent_ExecutionSuspended:
		b.moment(e, ControlStep, "Suspended", event.ExecutionSuspended.GetInput().GetValue())
	case *protos.HistoryEvent_ExecutionResumed:
		b.moment(e, ControlStep, "Resumed", event.ExecutionResumed.GetInput().GetValue())
	case *protos.HistoryEvent_ExecutionStalled:
		b.moment(e, ControlStep, "Stalled", cmp.Or(event.ExecutionStalled.GetDescription(), event.ExecutionStalled.GetReason().String()))
	case *protos.HistoryEvent_ExecutionTerminated:
		b.moment(e, ControlStep, "Terminated", event.ExecutionTerminated.GetInput().GetValue())
	case *protos.HistoryEvent_EventSent:
		b.message(e, SentStep, event.EventSent.GetName(), event.EventSent.GetInput().GetValue(), event.EventSent.GetInstanceId())
	case *protos.HistoryEvent_DetachedWorkflowInstanceCreated:
		// The history has neither the name nor the input of the workflow.
		id := event.DetachedWorkflowInstanceCreated.GetInstanceId()
		b.message(e, DetachedStep, id, "", id)
	}
}

// sampledTrace returns the trace ID of a traceparent, or "" unless the lowest bit of its flags marks it as sampled.
func sampledTrace(traceparent string) string {
	fields := strings.Split(traceparent, "-")
	if len(fields) != 4 {
		return ""
	}
	if flags, err := strconv.ParseUint(fields[3], 16, 8); err != nil || flags&1 == 0 {
		return ""
	}
	return fields[1]
}

func (b *courseBuilder) begin(e *protos.HistoryEvent, kind, name, input string) *Step {
	t := task{kind, name, e.GetRouter().GetTargetAppID(), input}
	call := b.retries.Of(e.GetEventId())
	s := &Step{Kind: kind, Name: name, AppID: t.app, Input: input}
	if failed := b.failed[t]; len(failed) > 0 {
		i := max(slices.Index(failed, b.byCall[call]), 0) // the tasks of a fan-out can have the same input
		s = failed[i]
		b.failed[t] = slices.Delete(failed, i, i+1)
		b.adoptPause(s.Last())
	} else {
		b.Steps = append(b.Steps, s)
	}
	if call != nil {
		b.byCall[call] = s
	}
	s.Attempts = append(s.Attempts, &Attempt{EventID: e.GetEventId(), Begin: e.GetTimestamp().AsTime()})
	b.open[e.GetEventId()] = s
	return s
}

// beginTimer adds a step, unless a retry policy has marked the timer as the pause of a task.
func (b *courseBuilder) beginTimer(e *protos.HistoryEvent, timer *protos.TimerCreatedEvent) {
	due := timer.GetFireAt().AsTime()
	if !workflowhistory.IsPause(e) {
		b.begin(e, TimerStep, cmp.Or(timer.GetExternalEvent().GetName(), timer.GetName()), "").Due = due
		if step, _ := b.waits.Get(e.GetEventId()); step.Done {
			b.cancel(e, step.ID)
		}
	} else if s := b.byCall[b.retries.Of(e.GetEventId())]; s != nil {
		s.Last().RetryAt, b.pauses[e.GetEventId()] = due, s.Last()
	}
}

// adoptPause finds the pause of an attempt that is being repeated. The JavaScript SDK has no retry policy, so its
// workflows sleep in a loop, and older SDKs do not mark their timers. Such a timer has no name of the user's, begins
// after the failure, and fires in the turn of the retry. Several tasks can share it.
func (b *courseBuilder) adoptPause(failed *Attempt) {
	if !failed.RetryAt.IsZero() {
		return
	}
	for _, timer := range b.fired {
		if timer.Last().Begin.Before(failed.End) || timer.Name != "" && !strings.HasSuffix(timer.Name, "-retry") {
			continue
		}
		failed.RetryAt = timer.Due
		if i := slices.Index(b.Steps, timer); i >= 0 {
			b.Steps = slices.Delete(b.Steps, i, i+1)
			return
		}
	}
}

// end returns nil if no such task is open.
func (b *courseBuilder) end(e *protos.HistoryEvent, id int32, output string) *Step {
	s := b.open[id]
	if s != nil {
		delete(b.open, id)
		s.Last().End, s.Last().Output = e.GetTimestamp().AsTime(), output
	}
	return s
}

func (b *courseBuilder) fail(e *protos.HistoryEvent, id int32, f *protos.TaskFailureDetails) {
	if s := b.end(e, id, ""); s != nil {
		last, t := s.Last(), task{s.Kind, s.Name, s.AppID, s.Input}
		last.Failed = true
		last.Error, last.ErrorType, last.StackTrace = workflowhistory.FailureText(f), f.GetErrorType(), f.GetStackTrace().GetValue()
		b.failed[t] = append(b.failed[t], s)
	}
}

func (b *courseBuilder) moment(e *protos.HistoryEvent, kind, name, input string) {
	at := e.GetTimestamp().AsTime()
	b.Steps = append(b.Steps, &Step{Kind: kind, Name: name, Input: input, Attempts: []*Attempt{{Begin: at, End: at}}})
}

// message adds a step that reaches another instance, and has no result.
func (b *courseBuilder) message(e *protos.HistoryEvent, kind, name, input, instance string) {
	b.moment(e, kind, name, input)
	s := b.Steps[len(b.Steps)-1]
	s.AppID = e.GetRouter().GetTargetAppID()
	s.Last().Instance = instance
}
