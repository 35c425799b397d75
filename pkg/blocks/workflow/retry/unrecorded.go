package retry

import (
	"slices"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// In the JavaScript SDK, a failure ends a race without an error, and a wait for an event is no step. So code that waits for a
// call may show no reaction to its failure. Such a wait shows only in that the failure silences the call's rival. If that
// rival is an event that has yet to come, nothing shows. So a running instance holds such a call only while a replay proves
// that the code waits for another step.

// mayHideWait reports whether the rules of this file apply to some calls. Only the JavaScript SDK gives an activity no
// execution ID. After an error, the rules of a retry apply instead, whose holds last until the code shows a wait.
func (t *timeline) mayHideWait(calls []call) bool {
	isOfOtherSDK := func(c call) bool { return !c.isActivity() || c.Begun.GetTaskScheduled().GetTaskExecutionId() != "" }
	if t.fatal != nil || slices.ContainsFunc(calls, isOfOtherSDK) {
		return false
	}
	return !slices.ContainsFunc(t.History, workflowhistory.IsReopening)
}

// silences reports whether the code reacts to an input, but not once some calls have failed.
func (p *probe) silences(calls []call, input *event) (bool, error) {
	alone, err := p.try(p.history, p.inbox, []*event{input})
	if err != nil || alone.actions == p.idle.actions {
		return false, err
	}
	late, err := p.try(p.history, p.inbox, p.failuresOf(calls...), []*event{input})
	return late.actions == p.idle.actions, err
}

// waitsElsewhere reports whether the code reacts to the ends of all other steps, and does so alike once some calls have failed.
func (p *probe) waitsElsewhere(calls []call) (bool, error) {
	next := newTimeline(Instance{History: afterTurn(p.history, p.inbox, p.idle.response, p.Now), Now: p.Now, Replay: p.replay})
	ends := next.failuresOf(withoutCalls(next.open, calls)...)
	for _, at := range next.steps.Timers() {
		ends = append(ends, next.firingOf(next.events[at]))
	}
	if len(ends) == 0 {
		return false, nil
	}
	alone, err := next.try(next.History, ends)
	if err != nil || alone.actions == 0 {
		return false, err
	}
	late, err := next.try(next.History, next.failuresOf(calls...), ends)
	return late.actions == alone.actions, err
}
