package replay_test

import (
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/history/replay"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// showLastName is a workflow whose custom status is the name of its last event.
func showLastName(past, _ []*protos.HistoryEvent) (*protos.WorkflowResponse, error) {
	return &protos.WorkflowResponse{CustomStatus: wrapperspb.String(past[len(past)-1].GetEventRaised().GetName())}, nil
}

// fateOfScan returns the receipts of the first of two events that showLastName has got in one turn.
func fateOfScan(t *testing.T, run replay.Run) []workflowhistory.Receipt {
	t.Helper()
	events := []*protos.HistoryEvent{{}}
	for _, name := range []string{"scan", "delivered"} {
		events = append(events, &protos.HistoryEvent{EventType: &protos.HistoryEvent_EventRaised{EventRaised: &protos.EventRaisedEvent{Name: name}}})
	}
	response, _ := showLastName(events, nil)
	receipts, err := replay.Consumed(&protos.WorkflowRequest{NewEvents: events}, response, [][]int{{1}}, false, run)
	require.NoError(t, err)
	return receipts
}

func TestAnEffectThatItsOwnTurnOverwritesCounts(t *testing.T) {
	assert.Equal(t, []workflowhistory.Receipt{{At: 1, Fate: workflowhistory.Consumed}}, fateOfScan(t, showLastName))
}

func TestAWorkerWithOtherCodeProvesNothing(t *testing.T) {
	receipts := fateOfScan(t, func(_, _ []*protos.HistoryEvent) (*protos.WorkflowResponse, error) {
		end := &protos.CompleteWorkflowAction{WorkflowStatus: protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED}
		return &protos.WorkflowResponse{Actions: []*protos.WorkflowAction{{WorkflowActionType: &protos.WorkflowAction_CompleteWorkflow{CompleteWorkflow: end}}}}, nil
	})
	require.NotEmpty(t, receipts)
	for _, r := range receipts {
		assert.Equal(t, workflowhistory.Unexamined, r.Fate)
	}
}
