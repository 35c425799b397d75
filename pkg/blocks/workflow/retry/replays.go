package retry

import (
	"cmp"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/history/replay"
	"github.com/hyperdapr/dapr/pkg/history/workersdk"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// keepCauses moves the fence past each failure without which the code does not ask for the recorded steps.
func (t *timeline) keepCauses() error {
	for cause := t.lastEvidentCause(); cause >= 0; {
		t.fence = cause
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
	t.replays++
	return t.Replay(past, events)
}

// outcome is what the code does in a turn.
type outcome struct {
	response *protos.WorkflowResponse
	// actions is 0 if the code only waits.
	actions replay.Digest
	// steps counts its actions, apart from the blindPauses.
	steps, blindPauses int
	ends               bool
	failure            *protos.TaskFailureDetails
	// rejects says that the failure comes from the SDK, which does not accept a result.
	rejects bool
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
	o.response = response
	o.actions = o.actions.Add(response)
	for _, a := range response.GetActions() {
		if isBlindPause(a.GetCreateTimer()) {
			o.blindPauses++
		} else {
			o.steps++
		}
		end := a.GetCompleteWorkflow()
		o.ends = o.ends || end != nil
		if end.GetWorkflowStatus() == protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED {
			o.rejects = workersdk.IsRejectedResult(end.GetFailureDetails().GetErrorMessage())
			o.failure = &protos.TaskFailureDetails{ErrorMessage: workflowhistory.FailureText(end.GetFailureDetails())}
		}
	}
	return o, err
}

// isBlindPause reports whether a timer is a pause of a retry policy that begins whether or not the code waits for the call,
// as in .NET. The Go SDK, which names its pauses, begins them only in a wait. The other SDKs retry no invented failure.
func isBlindPause(timer *protos.CreateTimerAction) bool {
	isPause := timer.GetActivityRetry() != nil || timer.GetChildWorkflowRetry() != nil
	return isPause && timer.GetName() == ""
}

// dueTimers returns the firings of the timers that are due, but for pauses.
func (t *timeline) dueTimers() (fired []*event) {
	for _, at := range t.steps.Timers() {
		timer := t.events[at]
		if due := timer.GetTimerCreated().GetFireAt(); !t.WithoutDueTimers && !due.AsTime().After(t.Now) && !t.isPause(timer) {
			fired = append(fired, t.firingOf(timer))
		}
	}
	return fired
}

func (t *timeline) firingOf(timer *event) *event {
	fired := &protos.TimerFiredEvent{TimerId: timer.GetEventId(), FireAt: timer.GetTimerCreated().GetFireAt()}
	return &event{EventId: -1, Timestamp: timestamppb.New(t.Now), EventType: &protos.HistoryEvent_TimerFired{TimerFired: fired}}
}

// afterTurn returns a history with a turn that is not committed, but without the end of the execution. It leaves out a step
// that cannot be recorded, as the commit would fail the instance anyway.
func afterTurn(history, inbox []*event, response *protos.WorkflowResponse, now time.Time) []*event {
	turn := &protos.WorkflowRequest{PastEvents: history, NewEvents: slices.Concat([]*event{turnAt(now)}, inbox)}
	history, _ = replay.Again(turn, response)
	byID := func(a, b *protos.WorkflowAction) int { return cmp.Compare(a.GetId(), b.GetId()) }
	for _, a := range slices.SortedFunc(slices.Values(response.GetActions()), byID) {
		if a.GetCompleteWorkflow() != nil {
			continue
		}
		state := &protos.WorkflowRuntimeState{StartEvent: new(protos.ExecutionStartedEvent)}
		_, _ = runtimestate.NewApplier("", "").Actions(state, nil, []*protos.WorkflowAction{proto.CloneOf(a)}, nil, nil)
		history = append(history, state.GetNewEvents()...)
	}
	return history
}

// askCode sets held. It refuses if the code fails again, or does not wait for the steps that run again.
func (t *timeline) askCode() error {
	if c, ok := t.fatalCall(t.fatal); ok && t.Replay == nil && len(t.removable()) == 0 {
		return t.refusal(c)
	}
	p, err := t.holdFailed()
	if err != nil {
		return err
	}
	if p.idle.failure != nil {
		return t.stillFails(p.idle.failure)
	}
	if removed := t.withoutHeld(t.removable()); len(removed) > 0 {
		if ignores, err := p.ignores(removed); err != nil || ignores {
			return cmp.Or(err, t.overtaken(removed[0]))
		}
	}
	for _, c := range t.open {
		if t.held[c.Begun], err = p.holds(c); err != nil {
			return err
		}
	}
	return nil
}

// stillFails returns the refusal for code that fails again without waiting for any step.
func (t *timeline) stillFails(failure *protos.TaskFailureDetails) error {
	if c, ok := t.fatalCall(failure); ok {
		return t.refusal(c)
	}
	unfinished := slices.DeleteFunc(slices.Concat(t.failed, t.open), t.isPassed)
	if len(unfinished) > 0 && len(t.lateSignals()) > 0 {
		return t.overtaken(unfinished[0])
	}
	if len(t.failed) > 0 && t.stays(t.failed[0]) {
		// The error may be the workflow's own word for a failure that it has compensated.
		return Refuse(workflowapi.RefusedStillFails, "its code still fails with %.300q, and %v", failure.GetErrorMessage(), t.refusal(t.failed[0]))
	}
	return Refuse(workflowapi.RefusedStillFails, "its code still fails with %.300q", failure.GetErrorMessage())
}

// fatalCall returns the call whose failure an error quotes, if that failure stays.
func (t *timeline) fatalCall(fatal *protos.TaskFailureDetails) (call, bool) {
	cause := failures.Cause(fatal, t.events)
	for _, c := range t.failed {
		if c.Failure == cause {
			return c, t.stays(c)
		}
	}
	return call{}, false
}

// ignores reports whether something else than some failures decides how the code goes on. Some SDKs do not record a wait for
// an event, so the code may have reached such a wait without a step.
func (p *probe) ignores(removed []call) (bool, error) {
	isLast := !p.hasSucceededSince(p.recorded) && !p.keepsLateFailure() && len(p.lateSignals()) == 0
	if isLast {
		return false, nil
	}
	if failsLater, err := p.failing(removed...); err != nil || failsLater.actions == p.idle.actions {
		return true, err
	}
	// The code may have caught a failure, and have ended on the decision that a signal has brought. A timer or a recorded wait
	// has begun regardless of the failure, so it only counts if the error is the workflow's own.
	decisions := make(map[*event]bool)
	for _, e := range p.events[max(removed[0].endedAt, p.lastMove):] {
		if p.isSignal(e) && (p.quoted < 0 || e.GetEventRaised() != nil && !p.answers[e]) {
			decisions[e] = true
		}
	}
	if len(decisions) == 0 {
		return false, nil
	}
	quiet := func(events []*event) []*event {
		return slices.DeleteFunc(slices.Clone(events), func(e *event) bool { return decisions[e] })
	}
	undecided, err := p.try(quiet(p.events[:p.recorded]), quiet(p.events[p.recorded:]))
	return undecided.actions == 0, err
}
