// Package dotnet imitates the workflow worker of the .NET SDK 1.19, for what sdkmock.DotNet cannot derive from the Go SDK:
// parallel branches, GUIDs, the texts of failures, and the cache of histories.
//
// Like the SDK, it matches a result to its step by the number alone, and never reports a mismatch. Inputs, results and
// events are JSON texts. It has no patches, custom status or targets in other apps.
package dotnet

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// Workflow is the code of a workflow.
type Workflow func(c *Context, input string) (output string, err error)

// Workflows are the workflows of an app, by name.
type Workflows map[string]Workflow

// Exception is an error with the name of a class. Any other error is a System.Exception.
type Exception struct {
	Type, Message string
	// causeType is the error type of a failed activity.
	causeType string
}

func (e *Exception) Error() string { return e.Message }

// details describes only the outermost exception.
func details(err error) *protos.TaskFailureDetails {
	failure := &protos.TaskFailureDetails{ErrorType: "System.Exception", ErrorMessage: err.Error()}
	if e, ok := errors.AsType[*Exception](err); ok {
		failure.ErrorType = e.Type
	}
	return failure
}

// Turn responds to a request that has the whole history.
func (all Workflows) Turn(req *protos.WorkflowRequest) *protos.WorkflowResponse {
	res := &protos.WorkflowResponse{InstanceId: req.GetInstanceId()}
	events := slices.Concat(req.GetPastEvents(), req.GetNewEvents())
	switch newest := events[len(events)-1]; {
	case newest.GetExecutionTerminated() != nil:
		res.Actions = append(res.Actions, completion(&protos.CompleteWorkflowAction{WorkflowStatus: protos.OrchestrationStatus_ORCHESTRATION_STATUS_TERMINATED}))
	case newest.GetExecutionSuspended() == nil:
		res.Actions = all.replay(req, events)
	}
	return res
}

func (all Workflows) replay(req *protos.WorkflowRequest, events []*protos.HistoryEvent) []*protos.WorkflowAction {
	var started *protos.ExecutionStartedEvent
	for _, e := range events {
		started = cmp.Or(e.GetExecutionStarted(), started)
	}
	c := &Context{
		InstanceID: req.GetInstanceId(), seed: cmp.Or(req.GetExecutionId().GetValue(), req.GetInstanceId()), now: events[0].GetTimestamp().AsTime(),
		pending: make(map[int32]*protos.WorkflowAction), results: make(map[int32]*Task),
	}
	defer c.stopBranches()
	run := c.Async(func() (string, error) {
		if code := all[started.GetName()]; code != nil {
			return code(c, started.GetInput().GetValue())
		}
		return "", &Exception{Type: "WorkflowNotFound", Message: fmt.Sprintf("Workflow '%s' is not registered in this app.", started.GetName())}
	})
	for _, e := range events {
		c.apply(e)
	}

	actions := slices.SortedFunc(maps.Values(c.pending), func(a, b *protos.WorkflowAction) int { return cmp.Compare(a.GetId(), b.GetId()) })
	switch {
	case c.continued != nil:
		c.continued.CarryoverEvents = c.buffered
	case run.err != nil:
		failure := details(run.err)
		failure.IsNonRetriable = true
		actions = append(actions, completion(&protos.CompleteWorkflowAction{WorkflowStatus: protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED, FailureDetails: failure}))
	case run.done:
		actions = append(actions, completion(&protos.CompleteWorkflowAction{WorkflowStatus: protos.OrchestrationStatus_ORCHESTRATION_STATUS_COMPLETED, Result: wrapperspb.String(run.result)}))
	}
	return actions
}

func completion(end *protos.CompleteWorkflowAction) *protos.WorkflowAction {
	return &protos.WorkflowAction{WorkflowActionType: &protos.WorkflowAction_CompleteWorkflow{CompleteWorkflow: end}}
}

func (c *Context) apply(e *protos.HistoryEvent) {
	_, step, isResult := dedup.Of(e)
	switch {
	case e.GetWorkflowStarted() != nil:
		c.now = e.GetTimestamp().AsTime()
	case e.GetTaskScheduled() != nil, e.GetChildWorkflowInstanceCreated() != nil, e.GetTimerCreated() != nil, e.GetEventSent() != nil:
		delete(c.pending, e.GetEventId())
	case e.GetEventRaised() != nil:
		c.raise(e)
	case e.GetTaskFailed() != nil, e.GetChildWorkflowInstanceFailed() != nil:
		cause := e.GetTaskFailed().GetFailureDetails()
		c.resultOf(step).finish("", taskFailed("Task failed: "+cause.GetErrorMessage(), cause.GetErrorType()))
	case isResult:
		c.resultOf(step).finish(cmp.Or(e.GetTaskCompleted().GetResult(), e.GetChildWorkflowInstanceCompleted().GetResult()).GetValue(), nil)
	}
}

func taskFailed(message, causeType string) error {
	return &Exception{Type: "Dapr.Workflow.WorkflowTaskFailedException", Message: message, causeType: causeType}
}

// raise gives an event to the oldest open wait, even if the code has stopped awaiting that.
func (c *Context) raise(e *protos.HistoryEvent) {
	for _, w := range c.waits {
		if !w.task.done && strings.EqualFold(w.name, e.GetEventRaised().GetName()) {
			w.task.finish(e.GetEventRaised().GetInput().GetValue(), nil)
			return
		}
	}
	c.buffered = append(c.buffered, e)
}
