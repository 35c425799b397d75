package matching

import (
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
)

func TestEachFailureOfAnAnswerNamesTheSetting(t *testing.T) {
	fail := func(id int32, message string) *protos.WorkflowAction {
		return &protos.WorkflowAction{Id: id, WorkflowActionType: &protos.WorkflowAction_CompleteWorkflow{CompleteWorkflow: &protos.CompleteWorkflowAction{
			WorkflowStatus: protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED, FailureDetails: &protos.TaskFailureDetails{ErrorMessage: message},
		}}}
	}
	req := &protos.WorkflowRequest{PastEvents: []*protos.HistoryEvent{
		{EventId: -1, EventType: &protos.HistoryEvent_ExecutionStarted{ExecutionStarted: &protos.ExecutionStartedEvent{Name: "order"}}},
		{EventId: 0, EventType: &protos.HistoryEvent_TaskScheduled{TaskScheduled: &protos.TaskScheduledEvent{Name: "pack"}}},
	}}
	res := &protos.WorkflowResponse{Actions: []*protos.WorkflowAction{
		fail(2, "a later error"), fail(1, "a previous execution called CallActivity for 'pack' and sequence number 0 at this point"),
	}}
	addHint(req, res)
	for _, a := range res.GetActions() {
		assert.Contains(t, a.GetCompleteWorkflow().GetFailureDetails().GetErrorMessage(), Hint)
	}
}
