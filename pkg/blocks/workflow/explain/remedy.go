package explain

import (
	"errors"
	"fmt"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retry"
	"github.com/hyperdapr/dapr/pkg/history/workersdk"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// maxRetries limits the earlier retries of an explanation.
const maxRetries = 20

// AlreadyRerun says why nothing continues an instance that has a rerun, and what to do instead.
func AlreadyRerun(id string, rerun record.Rerun) string {
	if rerun.Pending {
		return fmt.Sprintf("a rerun of the workflow instance %s was interrupted; finish it: %s --from-failure", id, Command("rerun", id))
	}
	return fmt.Sprintf("the workflow instance %s was already rerun as %s, which has taken over its work", id, rerun.ID)
}

// HasError reports whether the instance has failed, or is stalled by an uncaught error.
func (f *Facts) HasError() bool {
	return retry.UncaughtError(workflowhistory.ProgressOf(f.History)) != nil
}

// Refusal returns the reason and the message with which a retry is known to refuse an instance with an error, or nothing.
func (f *Facts) Refusal() (reason, message string) {
	if f.Retry != nil {
		return f.Retry.Refused, f.Retry.Message
	}
	_, err := retry.Decide(retry.Instance{History: f.History, Inbox: f.Inbox, Now: f.Now})
	if r, ok := errors.AsType[*retry.Refusal](err); ok {
		return r.Reason, "a retry is refused, because " + r.Why
	}
	return "", ""
}

// Remedy says what would move an instance with an error. It promises a retry only if a dry run has accepted that.
func (f *Facts) Remedy() string {
	progress := workflowhistory.ProgressOf(f.History)
	start := progress.Start(f.Inbox)
	command := Command("retry", f.ID)
	afterFix, orGiveUp := ", then: "+command, ""
	if progress.Ended == nil {
		afterFix, orGiveUp = ", and the instance goes on by itself", "; or let the instance fail: "+command+" --give-up"
	}
	name := start.GetExecutionStarted().GetName()
	withoutHint, _, _ := strings.Cut(retry.UncaughtError(progress).GetErrorMessage(), " (")
	reason, refusal := f.Refusal()
	mayStillFail := reason == workflowapi.RefusedStillFails || reason == "" && f.Retry == nil
	switch {
	case workflowhistory.OriginOf(f.ID, start, workflowhistory.KeptEvents) != "":
		return "deliver its events: " + Command("rerun", f.ID) + "; or discard them: " + Command("purge", f.ID)
	case progress.Ended == nil && progress.After(f.Inbox).Suspension != nil:
		return "first end the suspension: " + Command("resume", f.ID)
	case mayStillFail && workersdk.IsMissingWorkflow(withoutHint, name):
		return "start a worker that registers the workflow" + suffix(" ", name) + afterFix + orGiveUp
	case reason == workflowapi.RefusedStillFails:
		return "no failed step can run again; if the error is a bug, deploy code without it" + afterFix + orGiveUp
	case reason == workflowapi.RefusedRerun:
		return refusal
	case f.CanRerun:
		return refusal + ". Remove the cause, then continue under a new ID, which changes idempotency keys: " + Command("rerun", f.ID) + " --from-failure"
	case f.Retry != nil && f.Retry.NeedsForce:
		return refusal + ". Only if the child must go on, as for a refund, remove the cause, then: " + command + " --force" + orGiveUp
	case reason != "" && progress.Ended == nil:
		return refusal + ". Deploy code that handles the error" + orGiveUp
	case reason == workflowapi.RefusedParent:
		// The parent may yet be retried, and a replacement for this child would then run beside it.
		return refusal
	case reason != "":
		return refusal + ". Check what its steps have done, and start a new instance if you still need one"
	case f.RetryUnknown != "":
		return "whether a retry can continue it is unknown, because " + f.RetryUnknown + ". A refused retry changes nothing: " + command + orGiveUp
	case f.Retry == nil:
		return "whether a retry can continue it is unknown; once a worker responds, ask again: " + Command("explain", f.ID)
	}
	return effectOf(f.Retry) + ": " + command + orGiveUp
}

func effectOf(retry *workflowapi.Retried) string {
	rest := suffix(", and continue the parent ", retry.Parent)
	if len(retry.Held) > 0 {
		rest += suffix(" (held until the workflow waits for it: ", strings.Join(retry.Held, ", ")) + ")"
	}
	switch names := suffix(" ", strings.Join(retry.Activities, ", ")); len(retry.Activities) {
	case 0:
		return "continue it with the code that is deployed" + rest
	case 1:
		return "remove the cause, then run the activity" + names + " again" + rest
	default:
		return "remove the cause, then run the activities" + names + " again" + rest
	}
}

// EarlierRetries returns the latest retries of the instance, the oldest first, and the number of those before them.
func (f *Facts) EarlierRetries() (retries []workflowapi.EarlierRetry, more int) {
	all := workflowhistory.Reopenings(f.History...)
	more = max(len(all)-maxRetries, 0)
	for _, r := range all[more:] {
		retry := workflowapi.EarlierRetry{Time: r.Time, ErrorType: r.ErrorType, ErrorMessage: r.Error, MoreSteps: r.Count - len(r.Steps)}
		for _, s := range r.Steps {
			retry.Steps = append(retry.Steps, workflowapi.RetriedStep{Name: s.Name, EventID: s.ID, Time: s.Failed, ErrorType: s.ErrorType, ErrorMessage: s.Error})
		}
		retries = append(retries, retry)
	}
	return retries, more
}
