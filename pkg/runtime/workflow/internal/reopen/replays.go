package reopen

import (
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/replay"
	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/failures"
	"github.com/hyperdapr/dapr/pkg/workflowapi"
)

// keepCauses moves the fence past each failure without which the code does not ask for the recorded steps.
func (t *timeline) keepCauses() error {
	for cause := t.lastEvidentCause(); cause >= 0; {
		t.moveFence(cause)
		var err error
		if cause, err = t.firstCause(t.removable()); err != nil {
			return err
		}
	}
	return t.reopenWindow()
}

// lastEvidentCause returns the last failure in a turn that has begun steps after nothing but failures, or 0.
func (t *timeline) lastEvidentCause() (cause int) {
	later := t.failed
	failure, hasOtherInput := 0, false
	for at, e := range t.events[:t.recorded] {
		_, _, isResult := dedup.Of(e)
		switch {
		case workflowhistory.IsAhead(e) && len(later) < len(t.failed):
			// The turns before it cannot be compared, and that retry has kept their failures.
			cause = t.failed[len(t.failed)-len(later)-1].endedAt
		case e.GetWorkflowStarted() != nil:
			failure, hasOtherInput = 0, false
		case len(later) > 0 && later[0].endedAt == at:
			failure = at
			later = later[1:]
		case isResult || e.GetEventRaised() != nil:
			hasOtherInput = true
		case begins(e) && !hasOtherInput:
			cause = max(cause, failure)
		}
	}
	return cause
}

// firstCause replays each turn that has begun steps after some failures, without those. At the first turn that differs, it
// returns the last of the failures before it. If none differs, it returns -1.
func (t *timeline) firstCause(removed []call) (int, error) {
	history, _ := t.without(removed)
	before := 0
	for _, point := range replay.Checkpoints(history) {
		at := len(point.Past)
		for before < len(removed) && removed[before].endedAt-before <= at {
			before++
		}
		if before == 0 || at == len(history) || !begins(history[at]) {
			continue
		}
		response, err := t.replay(point.Past, point.New)
		if err != nil {
			return 0, err
		}
		// The inputs count too, because the steps of a loop have the same name.
		var c replay.Comparison
		differs := c.Add(point, response) != nil || c.Moved() != nil
		if differs || slices.ContainsFunc(c.Changes(), func(c replay.Change) bool { return !c.Stamp }) {
			return removed[before-1].endedAt, nil
		}
	}
	return -1, nil
}

func (t *timeline) replay(past, events []*event) (*protos.WorkflowResponse, error) {
	if t.Replay == nil {
		return nil, ErrNeedsReplay
	}
	return t.Replay(past, events)
}

// outcome is what the code does in a turn.
type outcome struct {
	// actions is 0 if the code only waits.
	actions replay.Digest
	ends    bool
	failure *protos.TaskFailureDetails
}

// try runs a turn that is not committed.
func (t *timeline) try(history []*event, inbox ...[]*event) (o outcome, _ error) {
	events := []*event{turnAt(t.Now)}
	isSuspended := workflowhistory.ProgressOf(history).Suspension != nil
	for _, e := range slices.Concat(inbox...) {
		if e.GetExecutionResumed() != nil && isSuspended {
			// As in a real turn, the worker gets no event while it is suspended.
			events = slices.Insert(events, 1, e)
			isSuspended = false
		} else if e.GetExecutionResumed() == nil && e.GetExecutionSuspended() == nil {
			events = append(events, e)
		}
	}
	response, err := t.replay(history, events)
	o.actions = o.actions.Add(response)
	for _, a := range response.GetActions() {
		end := a.GetCompleteWorkflow()
		o.ends = o.ends || end != nil
		if end.GetWorkflowStatus() == protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED {
			o.failure = &protos.TaskFailureDetails{ErrorMessage: workflowhistory.FailureText(end.GetFailureDetails())}
		}
	}
	return o, err
}

// dueTimers returns the firings of the timers that are due, but for pauses.
func (t *timeline) dueTimers() (fired []*event) {
	for _, at := range t.steps.Timers() {
		timer := t.events[at]
		if due := timer.GetTimerCreated().GetFireAt(); !due.AsTime().After(t.Now) && !t.isPause(timer) {
			fired = append(fired, &event{EventId: -1, Timestamp: timestamppb.New(t.Now),
				EventType: &protos.HistoryEvent_TimerFired{TimerFired: &protos.TimerFiredEvent{TimerId: timer.GetEventId(), FireAt: due}}})
		}
	}
	return fired
}

// checkOutcome refuses a plan after which the code fails again, or does not wait for the steps that run again.
func (t *timeline) checkOutcome(p Plan) error {
	due := t.dueTimers()
	signals := slices.DeleteFunc(slices.Concat(t.events[t.lastMove:], due), func(e *event) bool { return !t.isSignal(e) })
	keepsLateFailure := slices.ContainsFunc(t.failed, func(c call) bool { return t.isOvertaken(c) && c.endedAt > t.lastMove })
	if len(p.Failed) > 0 && len(signals) == 0 && !keepsLateFailure {
		return nil
	}
	if t.Replay == nil && len(p.Failed) == 0 {
		if c, ok := t.fatalCall(t.fatal); ok {
			return t.refusal(c)
		}
	}
	next, err := t.try(p.History, p.Inbox, due)
	if err != nil {
		return err
	}
	repeated := slices.DeleteFunc(slices.Concat(p.Failed, p.Open), func(s Step) bool { return s.Abandoned })
	if len(signals) > 0 && len(repeated) > 0 {
		decides, err := t.signalsDecide(p, signals, due, next)
		if err != nil {
			return err
		}
		if decides {
			return t.overtakenBy(signals[len(signals)-1], describe(repeated[0].Begun))
		}
	}
	if next.failure == nil {
		return nil
	}
	if c, ok := t.fatalCall(next.failure); ok {
		return t.refusal(c)
	}
	if len(t.failed) > 0 && t.isOvertaken(t.failed[0]) {
		// The error may be the workflow's own word for a failure that it has compensated.
		return Refuse(workflowapi.RefusedStillFails, "its code still fails with %.300q, and %v", next.failure.GetErrorMessage(), t.refusal(t.failed[0]))
	}
	return Refuse(workflowapi.RefusedStillFails, "its code still fails with %.300q", next.failure.GetErrorMessage())
}

// fatalCall returns the overtaken call whose failure an error quotes.
func (t *timeline) fatalCall(fatal *protos.TaskFailureDetails) (call, bool) {
	cause := failures.Cause(fatal, t.events)
	for _, c := range t.failed {
		if c.Failure == cause {
			return c, t.isOvertaken(c)
		}
	}
	return call{}, false
}

// signalsDecide reports whether the code reacts to the signals that have come since its last step. A timer that has lost an
// earlier race causes no reaction, nor does an event for a later wait. next is the outcome of the plan with the signals.
func (t *timeline) signalsDecide(p Plan, signals, due []*event, next outcome) (bool, error) {
	isLate := make(map[*event]bool)
	for _, e := range signals {
		isLate[e] = true
	}
	quiet := func(events []*event) []*event {
		return slices.DeleteFunc(slices.Clone(events), func(e *event) bool { return isLate[e] })
	}
	if next.actions != 0 {
		without, err := t.try(quiet(p.History), quiet(p.Inbox))
		if err != nil || without.actions != next.actions {
			return true, err
		}
	}
	if len(p.Failed) == 0 || next.ends {
		return false, nil
	}
	// Some SDKs do not record a wait for an event. Code that has gone on to such a wait ignores the failures.
	var results []*event
	for _, s := range p.Failed {
		results = append(results, s.Failure)
	}
	failsLater, err := t.try(p.History, p.Inbox, due, results)
	if err != nil || failsLater.actions == next.actions {
		return true, err
	}
	if failures.Cause(t.fatal, t.events) != nil {
		return false, nil
	}
	// The code may have caught the failure, and have ended on the decision that an event has brought.
	undecided, err := t.try(quiet(t.events[:t.recorded]), quiet(t.events[t.recorded:]))
	return undecided.actions == 0, err
}
