package failures

import (
	"slices"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// AddCause makes the error of the step that has failed a child workflow the inner failure of the child's error. No SDK
// passes the type on, so the parent's except could not match it otherwise. res may be nil.
func AddCause(req *protos.WorkflowRequest, res *protos.WorkflowResponse) {
	startsChild := func(e *protos.HistoryEvent) bool { return e.GetExecutionStarted().GetParentInstance() != nil }
	for _, action := range res.GetActions() {
		fatal := action.GetCompleteWorkflow().GetFailureDetails()
		if fatal == nil || fatal.GetInnerFailure() != nil || !slices.ContainsFunc(req.GetPastEvents(), startsChild) {
			continue
		}
		if cause := detailsOf(Cause(fatal, req.GetPastEvents(), req.GetNewEvents())); cause != nil {
			fatal.InnerFailure = brief(cause)
			// Only the innermost error is kept, because SDKs limit the nesting of messages.
			for inner := cause.GetInnerFailure(); inner != nil; inner = inner.GetInnerFailure() {
				fatal.InnerFailure.InnerFailure = brief(inner)
			}
		}
	}
}

func brief(f *protos.TaskFailureDetails) *protos.TaskFailureDetails {
	return &protos.TaskFailureDetails{ErrorType: printable.Head(f.GetErrorType(), maxMessage), ErrorMessage: printable.Head(f.GetErrorMessage(), maxMessage)}
}
