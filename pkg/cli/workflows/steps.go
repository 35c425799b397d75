package workflows

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/internal/workflowhistory"
)

// The kinds of steps. The last two take no time.
const (
	ActivityStep = "activity"
	ChildStep    = "child"
	TimerStep    = "timer"
	// EventStep is an event that was raised, and ControlStep a suspension or its end.
	EventStep   = "event"
	ControlStep = "control"
)

// Course is a history as people read it: each task with its result.
type Course struct {
	// TraceID is "" if the instance has no trace that was sampled.
	TraceID string
	// Steps are in the order in which they began.
	Steps []*Step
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
}

// Attempt is one run of a task.
type Attempt struct {
	// EventID is that from which a rerun starts.
	EventID int32
	// End is zero while there is no result.
	Begin, End time.Time
	// Instance is the id of a child.
	Instance string
	Output   string
	Failed   bool
	// Cancelled says that a timer has ended without firing, as the time-out of a wait does when its event arrives.
	Cancelled bool
	// Error and StackTrace may be empty, also after a failure.
	Error, StackTrace string
}

// Last returns the latest attempt.
func (s *Step) Last() *Attempt { return s.Attempts[len(s.Attempts)-1] }

// Course returns the steps of an instance.
func (a *App) Course(ctx context.Context, id string) (Course, error) {
	b := courseBuilder{open: map[int32]*Step{}, failed: map[task][]*Step{}}
	_, err := a.eachEvent(ctx, id, b.add)
	return b.Course, err
}

// task is what all attempts of a step have in common.
type task struct{ kind, name, app, input string }

type courseBuilder struct {
	Course
	steps  workflowhistory.Steps
	open   map[int32]*Step
	failed map[task][]*Step
}

func (b *courseBuilder) add(e *protos.HistoryEvent) {
	if timer, cancelled := b.steps.Add(e); cancelled {
		if s := b.end(e, timer.ID, ""); s != nil {
			s.Last().Cancelled = true
		}
	}
	switch event := e.GetEventType().(type) {
	case *protos.HistoryEvent_ExecutionStarted:
		if fields := strings.Split(event.ExecutionStarted.GetParentTraceContext().GetTraceParent(), "-"); len(fields) == 4 && fields[3] != "00" {
			b.TraceID = fields[1]
		}
	case *protos.HistoryEvent_TaskScheduled:
		b.begin(e, ActivityStep, event.TaskScheduled.GetName(), event.TaskScheduled.GetInput().GetValue())
	case *protos.HistoryEvent_ChildWorkflowInstanceCreated:
		child := event.ChildWorkflowInstanceCreated
		b.begin(e, ChildStep, child.GetName(), child.GetInput().GetValue()).Last().Instance = child.GetInstanceId()
	case *protos.HistoryEvent_TimerCreated:
		timer := event.TimerCreated
		if timer.GetActivityRetry() == nil && timer.GetChildWorkflowRetry() == nil { // these are the gaps between attempts
			b.begin(e, TimerStep, cmp.Or(timer.GetExternalEvent().GetName(), timer.GetName()), "").Due = timer.GetFireAt().AsTime()
		}
	case *protos.HistoryEvent_TaskCompleted:
		b.end(e, event.TaskCompleted.GetTaskScheduledId(), event.TaskCompleted.GetResult().GetValue())
	case *protos.HistoryEvent_ChildWorkflowInstanceCompleted:
		b.end(e, event.ChildWorkflowInstanceCompleted.GetTaskScheduledId(), event.ChildWorkflowInstanceCompleted.GetResult().GetValue())
	case *protos.HistoryEvent_TimerFired:
		b.end(e, event.TimerFired.GetTimerId(), "")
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
	}
}

func (b *courseBuilder) begin(e *protos.HistoryEvent, kind, name, input string) *Step {
	t := task{kind, name, e.GetRouter().GetTargetAppID(), input}
	s := &Step{Kind: kind, Name: name, AppID: t.app, Input: input}
	if failed := b.failed[t]; len(failed) > 0 {
		s, b.failed[t] = failed[0], failed[1:]
	} else {
		b.Steps = append(b.Steps, s)
	}
	s.Attempts = append(s.Attempts, &Attempt{EventID: e.GetEventId(), Begin: e.GetTimestamp().AsTime()})
	b.open[e.GetEventId()] = s
	return s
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
		last.Failed, last.Error, last.StackTrace = true, f.GetErrorMessage(), f.GetStackTrace().GetValue()
		b.failed[t] = append(b.failed[t], s)
	}
}

func (b *courseBuilder) moment(e *protos.HistoryEvent, kind, name, input string) {
	at := e.GetTimestamp().AsTime()
	b.Steps = append(b.Steps, &Step{Kind: kind, Name: name, Input: input, Attempts: []*Attempt{{Begin: at, End: at}}})
}
