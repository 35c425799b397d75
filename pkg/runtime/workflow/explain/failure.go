package explain

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/workersdk"
	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/failures"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
	"github.com/hyperdapr/dapr/pkg/workflowapi"
)

// FailureRemedy says what would move an instance that an uncaught error has stalled.
func FailureRemedy(id string, history, inbox []*protos.HistoryEvent) string {
	progress := workflowhistory.ProgressOf(history)
	failure := workflowhistory.FailureOf(progress.Stall.GetExecutionStalled())
	retry := Command("retry", id)
	giveUp := "let the instance fail: " + retry + " --give-up"

	name := progress.Start(inbox).GetExecutionStarted().GetName()
	withoutHint, _, _ := strings.Cut(failure.GetErrorMessage(), " (")
	if workersdk.IsMissingWorkflow(withoutHint, name) {
		return "start a worker that registers the workflow" + suffix(" ", name) + ", or " + giveUp
	}
	if at := slices.IndexFunc(inbox, func(e *event) bool { return e.GetTaskFailed() != nil }); at >= 0 {
		return "remove the cause, then run " + stepOf(inbox[at], history) + " again: " + retry + "; or " + giveUp
	}
	cause := failures.Cause(failure, history, inbox)
	if cause == nil {
		return "deploy code without that error, and the instance goes on by itself; or " + giveUp
	}
	why := "the failure of " + stepOf(cause, history) + " is already in the history"
	if cause.GetTaskFailed() == nil {
		why = stepOf(cause, history) + " has ended"
	}
	remedy := why + ", so a retry cannot repeat that step. Deploy code that handles the error, or " + giveUp
	if progress.Start(inbox).GetExecutionStarted().GetParentInstance() != nil {
		return remedy + "; but only its parent can then be rerun, which repeats all steps of this child"
	}
	return remedy + "; and then: " + Command("rerun", id) + " --from-failure"
}

// AlreadyRerun says why nothing continues an instance that has a rerun, and what to do instead.
func AlreadyRerun(id string, rerun record.Rerun) string {
	if rerun.Pending {
		return fmt.Sprintf("a rerun of the workflow instance %s was interrupted; finish it: %s --from-failure", id, Command("rerun", id))
	}
	return fmt.Sprintf("the workflow instance %s was already rerun as %s, which has taken over its work", id, rerun.ID)
}

// stepOf names the activity or the child that a result belongs to.
func stepOf(result *event, history []*event) string {
	_, id, _ := dedup.Of(result)
	for _, e := range history {
		switch {
		case e.GetEventId() != id:
		case e.GetTaskScheduled() != nil:
			return "the activity" + suffix(" ", e.GetTaskScheduled().GetName())
		case e.GetChildWorkflowInstanceCreated() != nil:
			return "the child workflow" + suffix(" ", e.GetChildWorkflowInstanceCreated().GetName())
		}
	}
	return "a step"
}

func (f *Facts) ofUncaughtError(failure *protos.TaskFailureDetails, since time.Time) wait {
	return wait{
		Kind: "stalled", Since: since, What: "a retry or fixed code, after an uncaught error" + suffix(": ", workflowhistory.FailureText(failure)),
		Remedy: FailureRemedy(f.ID, f.History, f.Inbox),
	}
}

// ofAttempt changes the wait for an activity that has failed before.
func (f *Facts) ofAttempt(w wait, a workflowapi.Attempt) wait {
	w.Attempt = a
	w.What = "the activity " + w.Name + suffix(" in the app ", w.AppID) + fmt.Sprintf(", attempt %d", a.Number)
	if a.Max > 0 {
		w.What += fmt.Sprintf(" of %d", a.Max)
	}
	if !a.Next.IsZero() {
		w.Until = a.Next
		w.Remedy = "the sidecar starts it by itself; to start it now: " + Command("retry", f.ID)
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
		w.Remedy = Command("retry", f.ID)
		waits = append(waits, w)
	}
	return waits
}
