package explain

import (
	"cmp"
	"slices"

	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// HiddenFailures returns at most MaxWaits failures that a client cannot derive from the history: those that a stall
// holds in the inbox, and then those of activities that the sidecar has repeated, the latest first.
func (f *Facts) HiddenFailures() (failed []workflowapi.FailedStep) {
	var results []*event
	if workflowhistory.ProgressOf(f.History).Stall != nil {
		results = slices.DeleteFunc(slices.Clone(f.Inbox), func(e *event) bool { return !failures.Is(e) })
	}
	begun := make(map[int32]*event)
	for _, e := range slices.Backward(f.History) {
		if workflowhistory.Begins(e) && e.GetTimerCreated() == nil {
			begun[e.GetEventId()] = e
		} else if failures.Is(e) && failures.AttemptOf(e) > 0 {
			results = append(results, e)
		}
	}
	for _, result := range results[:min(len(results), MaxWaits)] {
		_, id, _ := dedup.Of(result)
		if begun[id] == nil {
			continue
		}
		step := f.ofStep(begun[id], nil)
		details := cmp.Or(result.GetTaskFailed().GetFailureDetails(), result.GetChildWorkflowInstanceFailed().GetFailureDetails())
		failed = append(failed, workflowapi.FailedStep{
			Kind: step.Kind, Name: step.Name, AppID: step.AppID, InstanceID: step.InstanceID, EventID: id, Attempts: failures.AttemptOf(result) + 1, Time: timeOf(result),
			ErrorType: details.GetErrorType(), ErrorMessage: workflowhistory.FailureText(details), StackTrace: details.GetStackTrace().GetValue(),
		})
	}
	return failed
}
