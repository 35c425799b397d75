package explain

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

func (f *Facts) ofUncaughtError(failure *protos.TaskFailureDetails, since time.Time) wait {
	return wait{
		Kind: "stalled", Since: since, What: "a retry or fixed code, after an uncaught error" + suffix(": ", workflowhistory.FailureText(failure)),
		Remedy: f.Remedy(),
	}
}

const afterTheStall = "it runs only if the stalled instance goes on"

// ofAttempt changes the wait for an activity that has failed before, or is held.
func (f *Facts) ofAttempt(w wait, a workflowapi.Attempt, progress workflowhistory.Progress) wait {
	w.Attempt = a
	w.What = "the activity " + w.Name + suffix(" in the app ", w.AppID) + fmt.Sprintf(", attempt %d", a.Number)
	if a.Max > 0 {
		w.What += fmt.Sprintf(" of %d", a.Max)
	}
	purpose, startNow := "to start it now: ", Command("retry", f.ID)
	if a.Postponed {
		w.What += ", held until the workflow waits for it"
		purpose = "only if the workflow needs its result and has not canceled it, start it now: "
		startNow += " --start " + quoted(w.Name)
	}
	if progress.After(f.Inbox).Suspension != nil {
		startNow = "first " + Command("resume", f.ID)
	}
	switch {
	case a.Next.IsZero() && !a.Postponed:
	case progress.Stall != nil:
		w.Attempt.Next = time.Time{}
		w.Remedy = afterTheStall
	case a.Next.IsZero():
		w.Remedy = "it starts once a replay shows that the workflow waits for it; " + purpose + startNow
	default:
		w.Until = a.Next
		w.Remedy = "the sidecar starts it by itself; " + purpose + startNow
		w = f.checkReminder(w)
	}
	if text := cmp.Or(a.LastError, a.LastErrorType); text != "" {
		w.What += suffix(" (the last one has failed with ", text) + ")"
	}
	return w
}

// ofHeldFailures returns a wait for each activity whose failure a retry would discard.
func (f *Facts) ofHeldFailures() (waits []wait) {
	held := make(map[int32]*event)
	for _, e := range f.Inbox {
		if task := e.GetTaskFailed(); task != nil {
			held[task.GetTaskScheduledId()] = e
		}
	}
	for _, e := range f.History {
		failed := held[e.GetEventId()]
		if failed == nil || e.GetTaskScheduled() == nil {
			continue
		}
		next := failures.Attempt{}.Next(failed)
		w := f.ofStep(e, nil)
		w.Attempt = workflowapi.Attempt{LastErrorType: next.ErrorType, LastError: next.Error, LastFailed: next.FailedAt}
		w.What = "a retry of the activity " + w.Name + suffix(" in the app ", w.AppID) + ", which has failed" + suffix(" with ", cmp.Or(next.Error, next.ErrorType))
		w.Remedy = afterTheStall
		waits = append(waits, w)
	}
	return waits
}

// StillHeld returns workflowapi.Explanation.StillHeld. An instance that has not ended has its held activities among its Waits.
func (f *Facts) StillHeld() (names []string) {
	if workflowhistory.ProgressOf(f.History).Ended == nil {
		return nil
	}
	open, _ := f.openSteps()
	for _, e := range open {
		if f.Attempts[e.GetEventId()].Postponed {
			names = append(names, e.GetTaskScheduled().GetName())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
