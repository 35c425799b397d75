package retry

import (
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
)

// In a sliding window, a failure frees a slot and so causes the next activity, as it would cause a compensation. Without
// the failure, the code asks for that activity only after the history has recorded it. The .NET SDK accepts that, and the
// other SDKs report a mismatch.

// windowStart returns the position from which the instance has only called one activity, and has received no signal.
func (t *timeline) windowStart() int {
	name := t.events[t.lastMove].GetTaskScheduled().GetName()
	for at, e := range slices.Backward(t.events) {
		if name == "" || t.isSignal(e) || begins(e) && e.GetTaskScheduled().GetName() != name {
			return at + 1
		}
	}
	return 0
}

// reopenWindow moves the fence back if the failures that stay have only freed the slots of a window.
func (t *timeline) reopenWindow() error {
	start := t.windowStart()
	first := slices.IndexFunc(t.failed, func(c call) bool { return c.endedAt > start })
	if first < 0 || t.failed[first].endedAt > t.fence || t.Replay == nil || len(t.dueTimers()) > 0 {
		return nil
	}
	removed := t.failed[first:]
	if slices.ContainsFunc(slices.Concat(removed, t.open), func(c call) bool { return c.beganAt < start }) {
		return nil
	}
	history, inbox := t.without(removed)
	if whole, err := t.try(history, inbox); err != nil || whole.ends {
		return err
	}
	// The last step is the most likely one to be missing.
	for _, step := range slices.Backward(t.events[removed[0].endedAt:]) {
		if !begins(step) {
			continue
		}
		if asks, err := t.asksFor(step, slices.Concat(history, inbox)); err != nil || !asks {
			return err
		}
	}
	t.fence = max(start-1, 0)
	t.ahead = true
	return nil
}

// asksFor reports whether the results of the earlier steps make the code ask for an activity, with the same number and
// input. It changes events.
func (t *timeline) asksFor(step *event, events []*event) (bool, error) {
	earlier := slices.DeleteFunc(events, func(e *event) bool {
		_, id, isResult := dedup.Of(e)
		return isResult && id >= step.GetEventId() || begins(e) && e.GetEventId() >= step.GetEventId()
	})
	response, err := t.replay(earlier, []*event{turnAt(t.Now)})
	return slices.ContainsFunc(response.GetActions(), func(a *protos.WorkflowAction) bool {
		was, now := step.GetTaskScheduled(), a.GetScheduleTask()
		return a.GetId() == step.GetEventId() && now.GetName() == was.GetName() && now.GetInput().GetValue() == was.GetInput().GetValue()
	}), err
}
