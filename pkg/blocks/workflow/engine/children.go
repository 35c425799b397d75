package engine

import (
	"context"
	"fmt"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retry"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/signing"
	"github.com/hyperdapr/dapr/pkg/resource/workflowkey"
)

// childStart returns the request that creates a child. Any goroutine may call it.
type childStart func() (*protos.CreateWorkflowInstanceRequest, error)

// startOfChild returns the start of the child of a step, with which history ends.
func (o *outbox) startOfChild(step *event, history []*event) childStart {
	// The message's goroutine must not read o.data.
	parent := o.data.start
	received := o.data.rec.Propagated
	if !wantsPropagation(step) {
		history, received = nil, nil // The message would keep them in memory after an eviction.
	}
	return func() (*protos.CreateWorkflowInstanceRequest, error) {
		propagated, err := o.historyToPropagate(step, history, received)
		if err != nil {
			return nil, err
		}
		return &protos.CreateWorkflowInstanceRequest{StartEvent: o.engine.childStartEvent(o.id, parent, step), PropagatedHistory: propagated}, nil
	}
}

// startingChildren returns the messages that may still create a child.
func (o *outbox) startingChildren() map[address]*message {
	starting := make(map[address]*message)
	for _, m := range o.messages {
		if m.start != nil {
			starting[m.child] = m
		}
	}
	return starting
}

// childStartEvent returns the start event for the child of a step. id and parent are the id and the start event of its parent.
func (e *Engine) childStartEvent(id string, parent, step *event) *event {
	child := step.GetChildWorkflowInstanceCreated()
	router := step.GetRouter()
	// The start has the time of the step, because sameCreation compares it.
	start := startEvent(step.GetTimestamp().AsTime(), &protos.ExecutionStartedEvent{
		Name: child.GetName(), Version: child.GetVersion(), Input: child.GetInput(), ParentTraceContext: child.GetParentTraceContext(),
		WorkflowInstance: newExecution(child.GetInstanceId()),
		ParentInstance: &protos.ParentInstanceInfo{
			TaskScheduledId: step.GetEventId(), Name: wrapperspb.String(nameOf(parent)), AppID: &e.opts.AppID, AppNamespace: &e.opts.Namespace,
			WorkflowInstance: &protos.WorkflowInstance{InstanceId: id, ExecutionId: parent.GetExecutionStarted().GetWorkflowInstance().GetExecutionId()},
		},
	})
	start.Router = router
	workflowkey.Set(start, workflowkey.Of(parent))
	return start
}

// startChild creates the child of a step. If that is refused, the parent gets a failure as its result.
func (e *Engine) startChild(ctx context.Context, id string, parent, step *event, start childStart) error {
	req, err := start()
	if err != nil {
		return err
	}
	err = e.startAt(ctx, step.GetChildWorkflowInstanceCreated().GetInstanceId(), req)
	if !failures.PermanentFromInstance(err) {
		return err
	}
	return e.failChild(ctx, id, parent, step, &protos.TaskFailureDetails{ErrorType: retry.NotStarted, ErrorMessage: status.Convert(err).Message()})
}

// continueChild replaces startChild for a child that existed when its parent was retried. A start would run all steps of a
// purged child again.
func (e *Engine) continueChild(ctx context.Context, id string, parent, step *event, failureID int64) error {
	failure, err := retry.ContinueChild(ctx, retryOwner{e: e, id: id}, executionOf(parent), step, failureID)
	if failure == nil {
		return err
	}
	return e.failChild(ctx, id, parent, step, failure)
}

// continuesChild reports whether the message with a key calls continueChild.
func (o *outbox) continuesChild(key workKey) bool {
	_, isRetried := o.data.index.retriedChildren[key.id]
	return isRetried && key.kind == workCreateChild && key.execution == executionOf(o.data.start)
}

// failChild gives a parent a failure as the result of a child that will report none.
func (e *Engine) failChild(ctx context.Context, id string, parent, step *event, failure *protos.TaskFailureDetails) error {
	child := step.GetChildWorkflowInstanceCreated()
	result := eventAt(e.opts.Clock.Now())
	result.Router = &protos.TaskRouter{SourceAppID: e.opts.AppID}
	result.EventType = &protos.HistoryEvent_ChildWorkflowInstanceFailed{ChildWorkflowInstanceFailed: &protos.ChildWorkflowInstanceFailedEvent{
		TaskScheduledId: step.GetEventId(), FailureDetails: failure,
	}}
	if err := e.opts.Signer.AttestChild(id, child.GetInput(), result); err != nil {
		return err
	}
	return e.serveAddEvent(ctx, id, expectation{execution: executionOf(parent), caller: e.opts.AppID}, result)
}

// startAt creates an instance in the app that the router of its start event names.
func (e *Engine) startAt(ctx context.Context, id string, req *protos.CreateWorkflowInstanceRequest) error {
	start := req.GetStartEvent()
	if err := e.checkNamespace(start); err != nil {
		return err
	}
	return e.call(ctx, address{appID: start.GetRouter().GetTargetAppID(), id: id, expectation: expectation{nested: true}}, methodCreate, req, nil)
}

// checkNamespace refuses a start event whose router names another namespace.
func (e *Engine) checkNamespace(start *event) error {
	if namespace := start.GetRouter().GetTargetAppNamespace(); namespace != "" && namespace != e.opts.Namespace {
		return refuse(codes.PermissionDenied, "the child is in the namespace %q, and workflows can call only their own, %q", namespace, e.opts.Namespace)
	}
	return nil
}

// childOf returns the address of the child that an event has created. The address names the parent, so that a call
// cannot reach an unrelated instance with the same id.
func childOf(parent string, step *event) address {
	return address{appID: step.GetRouter().GetTargetAppID(), id: step.GetChildWorkflowInstanceCreated().GetInstanceId(), expectation: expectation{parent: parent}}
}

// firstInput returns the input that a parent gave the child to which a start event belongs. The child attests its result
// with that input. rec is the stored record, which may still be that of an earlier instance with the id.
func firstInput(rec *record.Instance, start *event) *wrapperspb.StringValue {
	if input := rec.CreationInput(); input != nil && executionOf(start) == executionOf(firstStart(rec.History, rec.Inbox)) {
		return input
	}
	return signing.FirstInput(start.GetExecutionStarted())
}

// resultForParent returns the event that tells a parent how its child has ended.
func resultForParent(appID, id string, parent *protos.ParentInstanceInfo, ended *event) *event {
	end := ended.GetExecutionCompleted()
	e := &event{EventId: -1, Timestamp: ended.GetTimestamp(), Router: &protos.TaskRouter{SourceAppID: appID, TargetAppID: parent.AppID, TargetAppNamespace: parent.AppNamespace}}
	if end.GetWorkflowStatus() == completed {
		e.EventType = &protos.HistoryEvent_ChildWorkflowInstanceCompleted{
			ChildWorkflowInstanceCompleted: &protos.ChildWorkflowInstanceCompletedEvent{TaskScheduledId: parent.GetTaskScheduledId(), Result: end.GetResult()},
		}
		return e
	}
	failure := end.GetFailureDetails()
	if failure == nil {
		failure = &protos.TaskFailureDetails{ErrorType: FailureTerminated, ErrorMessage: fmt.Sprintf("the child workflow %s was terminated", id)}
	}
	e.EventType = &protos.HistoryEvent_ChildWorkflowInstanceFailed{
		ChildWorkflowInstanceFailed: &protos.ChildWorkflowInstanceFailedEvent{TaskScheduledId: parent.GetTaskScheduledId(), FailureDetails: failure},
	}
	return e
}
