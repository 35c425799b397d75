package sdkmock

import (
	"encoding/json"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// The Go SDK that we link can neither send an event nor start a detached workflow. So a workflow calls an activity with one
// of these names, which Effects replaces. The SDK could not replay that step, so its execution must end in the same turn.
const sendActivity, detachActivity = "sdkmock.send", "sdkmock.detach"

type effect struct{ ID, Name, Data string }

// SendEvent raises an event at the instance id. The worker must use Effects, and the execution must end in this turn.
func SendEvent(ctx *task.WorkflowContext, id, name, data string) {
	ctx.CallActivity(sendActivity, task.WithActivityInput(effect{id, name, data}))
}

// Detach starts a detached workflow. The worker must use Effects, and the execution must end in this turn.
func Detach(ctx *task.WorkflowContext, id, workflow, input string) {
	ctx.CallActivity(detachActivity, task.WithActivityInput(effect{id, workflow, input}))
}

// Effects gives a response the actions that SendEvent and Detach have asked for.
func Effects(turn *protos.WorkflowResponse) {
	for _, action := range turn.GetActions() {
		var e effect
		_ = json.Unmarshal([]byte(action.GetScheduleTask().GetInput().GetValue()), &e) // Other actions do not use e.
		switch action.GetScheduleTask().GetName() {
		case sendActivity:
			send := &protos.SendEventAction{Instance: &protos.WorkflowInstance{InstanceId: e.ID}, Name: e.Name, Data: wrapperspb.String(e.Data)}
			action.WorkflowActionType = &protos.WorkflowAction_SendEvent{SendEvent: send}
		case detachActivity:
			start := &protos.CreateDetachedWorkflowAction{InstanceId: e.ID, Name: e.Name, Input: wrapperspb.String(e.Data)}
			action.WorkflowActionType = &protos.WorkflowAction_CreateDetachedWorkflow{CreateDetachedWorkflow: start}
		}
	}
}
