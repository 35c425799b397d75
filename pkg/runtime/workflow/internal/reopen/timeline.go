package reopen

import (
	"fmt"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/failures"
	"github.com/hyperdapr/dapr/pkg/workflowapi"
)

// timeline has what the events of an instance say without its code. All its positions are indexes of events.
type timeline struct {
	Instance
	progress workflowhistory.Progress
	fatal    *protos.TaskFailureDetails
	// events has the history without its end, which are the first recorded events, and then the inbox.
	events   []*event
	recorded int
	steps    workflowhistory.Steps
	// failed has the calls whose last attempt has failed, in the order of those failures. open has those without a result.
	failed, open []call
	// lastMove is the last step that is neither a pause nor a further attempt of a retry policy.
	lastMove int
	// fence is the last event that may have ended a race: a timer or a raised event before lastMove, or a failure that
	// stays. The workflow may no longer wait for a call that has begun before it.
	fence int
	// ahead says that reopenWindow has moved the fence back.
	ahead bool
}

// call is an activity or a child across the attempts of a retry policy. Its Step is the last attempt or pause.
type call struct {
	Step
	beganAt, endedAt int
}

func begins(e *event) bool {
	_, ok := workflowhistory.KindOf(e)
	return ok
}

func turnAt(now time.Time) *event {
	return &event{EventId: -1, Timestamp: timestamppb.New(now), EventType: &protos.HistoryEvent_WorkflowStarted{WorkflowStarted: &protos.WorkflowStartedEvent{}}}
}

func newTimeline(in Instance) *timeline {
	t := &timeline{Instance: in, progress: workflowhistory.ProgressOf(in.History)}
	t.fatal = UncaughtError(t.progress)
	var signals []int
	add := func(e *event) {
		// The timeout of a wait that an event has answered decides nothing.
		timer, _ := t.steps.Get(e.GetTimerFired().GetTimerId())
		if t.isSignal(e) && (e.GetTimerFired() == nil || !timer.Done) {
			signals = append(signals, len(t.events))
		}
		t.steps.Add(e)
		t.events = append(t.events, e)
	}
	for _, e := range in.History {
		if e.GetExecutionCompleted() == nil {
			add(e)
		}
	}
	t.recorded = len(t.events)
	for _, e := range withoutOutdatedFailures(in.Inbox) {
		if kind, id, isResult := dedup.Of(e); !isResult || t.steps.Awaits(kind, id) {
			add(e)
		}
	}
	t.findCalls()
	if t.progress.Ended != nil && t.fatal == nil {
		t.lastMove = t.recorded
	}
	if n, _ := slices.BinarySearch(signals, t.lastMove); n > 0 {
		t.fence = signals[n-1]
	}
	return t
}

// withoutOutdatedFailures drops the failures of activities of which another attempt has succeeded.
func withoutOutdatedFailures(inbox []*event) []*event {
	succeeded := make(map[int32]bool)
	for _, e := range inbox {
		if done := e.GetTaskCompleted(); done != nil {
			succeeded[done.GetTaskScheduledId()] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(inbox), func(e *event) bool {
		return e.GetTaskFailed() != nil && succeeded[e.GetTaskFailed().GetTaskScheduledId()]
	})
}

// findCalls sets failed, open and lastMove.
func (t *timeline) findCalls() {
	var retries workflowhistory.Retries
	var calls []call
	indexes := make(map[*workflowhistory.Call]int)
	for at, e := range t.events {
		retries.Add(t.withOrigin(e))
		_, id, isResult := dedup.Of(e)
		if !isResult {
			id = e.GetEventId()
		}
		of := retries.Of(id)
		i, isKnown := indexes[of]
		switch {
		case isResult && isKnown && e.GetTimerFired() == nil:
			calls[i].endedAt = at
		case !begins(e):
		case isKnown:
			calls[i] = call{Step: Step{Begun: e}, beganAt: calls[i].beganAt}
		case of != nil:
			indexes[of] = len(calls)
			calls = append(calls, call{Step: Step{Begun: e}, beganAt: at})
			t.lastMove = at
		default:
			t.lastMove = at
		}
	}
	for _, c := range calls {
		if c.endedAt == 0 {
			t.open = append(t.open, c)
		} else if result := t.events[c.endedAt]; failures.Is(result) {
			c.Failure = result
			t.failed = append(t.failed, c)
		}
	}
	slices.SortFunc(t.failed, func(a, b call) int { return a.endedAt - b.endedAt })
}

// stepOf returns the event that has begun the step of a result, or nil.
func (t *timeline) stepOf(result *event) *event {
	_, id, _ := dedup.Of(result)
	if s, ok := t.steps.Get(id); ok && s.At >= 0 {
		return t.events[s.At]
	}
	return nil
}

// withOrigin gives an origin to a pause of the Java SDK 1.17, which only names that timer after the workflow.
func (t *timeline) withOrigin(e *event) *event {
	timer := e.GetTimerCreated()
	if timer.GetName() == "" || timer.GetOrigin() != nil || timer.GetName() != t.progress.Started.GetExecutionStarted().GetName()+"-retry" {
		return e
	}
	e = proto.CloneOf(e)
	e.GetTimerCreated().Origin = &protos.TimerCreatedEvent_ActivityRetry{ActivityRetry: new(protos.TimerOriginActivityRetry)}
	return e
}

func (t *timeline) isPause(e *event) bool { return workflowhistory.IsPause(t.withOrigin(e)) }

// isSignal reports whether an event is a raised one, or the firing of a timer other than a retry policy's pause.
func (t *timeline) isSignal(e *event) bool {
	return e.GetEventRaised() != nil || e.GetTimerFired() != nil && !t.isPause(t.stepOf(e))
}

func (t *timeline) isOvertaken(c call) bool { return c.beganAt < t.fence }

// moveFence moves the fence to at least a position. The failure of each overtaken call stays, and may move it further.
func (t *timeline) moveFence(to int) {
	t.fence = max(t.fence, to)
	for _, c := range t.failed {
		if t.isOvertaken(c) && c.endedAt < t.lastMove {
			t.fence = max(t.fence, c.endedAt)
		}
	}
}

// removable returns the failed calls that have begun after the fence.
func (t *timeline) removable() []call {
	return slices.DeleteFunc(slices.Clone(t.failed), t.isOvertaken)
}

// without returns the history and the inbox without the failures of some calls.
func (t *timeline) without(removed []call) (history, inbox []*event) {
	positions := make([]int, len(removed))
	for i, c := range removed {
		positions[i] = c.endedAt
	}
	all := workflowhistory.Without(t.events, positions)
	fromHistory, _ := slices.BinarySearch(positions, t.recorded)
	n := t.recorded - fromHistory
	return all[:n:n], all[n:]
}

// refusal says why an overtaken call cannot run again.
func (t *timeline) refusal(c call) error {
	cause := t.events[t.fence]
	if c.Failure != nil && c.endedAt < t.fence {
		cause = c.Failure
	}
	if !failures.Is(cause) {
		return t.overtakenBy(cause, describe(t.events[c.beganAt]))
	}
	later := t.events[slices.Index(t.events, cause):]
	next := "another step"
	if i := slices.IndexFunc(later, begins); i >= 0 {
		next = describe(later[i])
	}
	why := fmt.Sprintf("it has begun %s after %s failed, which may be a compensation", next, describe(t.stepOf(cause)))
	if last := t.failed[len(t.failed)-1]; last.Failure != cause && t.isOvertaken(last) {
		why += "; " + describe(last.Begun) + " has failed too, and the workflow has gone on without it"
	} else if c.Failure == nil {
		why += "; " + describe(t.events[c.beganAt]) + " was still running then, and has no result"
	}
	return &Refusal{workflowapi.RefusedCompensated, why}
}

func (t *timeline) overtakenBy(signal *event, step string) error {
	what := fmt.Sprintf("the event %.100q has arrived", signal.GetEventRaised().GetName())
	if signal.GetTimerFired() != nil {
		what = "its deadline of " + t.stepOf(signal).GetTimerCreated().GetFireAt().AsTime().Format(time.RFC3339) + " has passed"
	}
	return Refuse(workflowapi.RefusedOvertaken, "%s, so it may no longer wait for %s", what, step)
}

// describe names the step that an event begins.
func describe(e *event) string {
	switch {
	case e.GetTaskScheduled() != nil:
		return fmt.Sprintf("the activity %.100q", Step{Begun: e}.Name())
	case e.GetChildWorkflowInstanceCreated() != nil:
		return fmt.Sprintf("the child workflow %.100q", Step{Begun: e}.Name())
	case e.GetEventSent() != nil:
		return fmt.Sprintf("sending the event %.100q", e.GetEventSent().GetName())
	case e.GetDetachedWorkflowInstanceCreated() != nil:
		return "a detached workflow"
	case e.GetTimerCreated().GetExternalEvent() != nil:
		return fmt.Sprintf("a wait for the event %.100q", e.GetTimerCreated().GetExternalEvent().GetName())
	}
	return "a timer"
}
