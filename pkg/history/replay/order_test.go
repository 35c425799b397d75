package replay_test

import (
	"fmt"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/history/replay"
)

// paying returns a response that pays some inputs, with execution IDs that follow from their numbers, as in Python.
func paying(inputs ...string) *protos.WorkflowResponse {
	res := new(protos.WorkflowResponse)
	for id, input := range inputs {
		call := &protos.ScheduleTaskAction{Name: "pay", Input: wrapperspb.String(input), TaskExecutionId: fmt.Sprint("key ", id)}
		res.Actions = append(res.Actions, &protos.WorkflowAction{Id: int32(id), WorkflowActionType: &protos.WorkflowAction_ScheduleTask{ScheduleTask: call}})
	}
	return res
}

func TestAFurtherAttemptOfAReorderedCallKeepsItsExecutionID(t *testing.T) {
	history := []*protos.HistoryEvent{{EventId: -1, EventType: &protos.HistoryEvent_ExecutionStarted{ExecutionStarted: &protos.ExecutionStartedEvent{Name: "w"}}}}
	for _, a := range paying("1", "2").GetActions() {
		call := a.GetScheduleTask()
		scheduled := &protos.TaskScheduledEvent{Name: call.GetName(), Input: call.GetInput(), TaskExecutionId: call.GetTaskExecutionId()}
		history = append(history, &protos.HistoryEvent{EventId: a.GetId(), EventType: &protos.HistoryEvent_TaskScheduled{TaskScheduled: scheduled}})
	}
	order := replay.OrderOf(replay.Checkpoints(history)[0], paying("2", "1"))

	attempt := paying("2")
	order.Restore(attempt)
	assert.Equal(t, "key 1", attempt.GetActions()[0].GetScheduleTask().GetTaskExecutionId())
}
