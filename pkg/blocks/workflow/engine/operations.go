package engine

import (
	"context"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// Create starts an instance. The request must have an id, which may be that of an instance that has ended, unless it
// asks for a unique one or is a duplicate (isDuplicate). Create returns after the first turn, or once the instance is stored if
// it is queued, has a start time, finds no worker, has its turn deferred, or is in another app.
//
// Like the other operations that take a request, it is about the app that the request's router names.
func (e *Engine) Create(ctx context.Context, req *protos.CreateInstanceRequest) error {
	id := req.GetInstanceId()
	if err := checkIDLength(id, maxNewID); err != nil {
		return err
	}
	to, err := e.addressOf(req, id)
	if err != nil {
		return err
	}
	more := new(proto119.CreateInstanceRequest)
	if err := proto119.Read(req, more); err != nil {
		return err
	}
	start := startEvent(e.opts.Clock.Now(), &protos.ExecutionStartedEvent{
		Name: req.GetName(), Version: req.GetVersion(), Input: req.GetInput(), Tags: req.GetTags(), WorkflowInstance: newExecution(id),
		ScheduledStartTimestamp: req.GetScheduledStartTimestamp(), ParentTraceContext: req.GetParentTraceContext(),
	})
	start.Router = &protos.TaskRouter{SourceAppID: e.opts.AppID}
	if to.appID != "" {
		start.Router.TargetAppID = &to.appID
	}
	method := methodCreate
	if more.GetEnforceUniqueInstanceId() {
		method = methodCreateUnique
	}
	var state protos.WorkflowState
	if err := e.call(ctx, to, method, &protos.CreateWorkflowInstanceRequest{StartEvent: start}, &state); err != nil {
		return err
	}
	awaitsFirstTurn := state.GetWorkflowStatus() == pending && req.GetScheduledStartTimestamp() == nil
	if to.appID == "" && awaitsFirstTurn {
		// An instance that is missing by then has been purged, or was lost by a restore. The start has succeeded anyway.
		if _, err := e.wait(ctx, id, untilFirstTurn); status.Code(err) != codes.NotFound {
			return err
		}
	}
	return nil
}

// Raise returns once an event is stored. An instance with many unconsumed events refuses it with ResourceExhausted.
// An instance that has ended ignores it, and a stalled one refuses it. That also holds for Suspend, Resume and
// Terminate, but Terminate ends an instance that is stalled by the size of a payload.
// One that the setting onCodeMismatch or onFailure has stalled takes them all.
func (e *Engine) Raise(ctx context.Context, req *protos.RaiseEventRequest) error {
	to, err := e.addressOf(req, req.GetInstanceId())
	if err != nil {
		return err
	}
	return e.call(ctx, to, methodAddEvent, e.raisedEvent(req), nil)
}

func (e *Engine) raisedEvent(req *protos.RaiseEventRequest) *event {
	raised := eventAt(e.uniqueTimestamp())
	raised.EventType = &protos.HistoryEvent_EventRaised{EventRaised: &protos.EventRaisedEvent{Name: req.GetName(), Input: req.GetInput()}}
	return raised
}

// Suspend returns once an instance is suspended. It needs no response of a worker.
func (e *Engine) Suspend(ctx context.Context, req *protos.SuspendRequest) error {
	s := eventAt(e.uniqueTimestamp())
	s.EventType = &protos.HistoryEvent_ExecutionSuspended{ExecutionSuspended: &protos.ExecutionSuspendedEvent{Input: nilIfEmpty(req.GetReason())}}
	return e.suspendOrResume(ctx, req, req.GetInstanceId(), s)
}

// Resume reverses Suspend.
func (e *Engine) Resume(ctx context.Context, req *protos.ResumeRequest) error {
	s := eventAt(e.uniqueTimestamp())
	s.EventType = &protos.HistoryEvent_ExecutionResumed{ExecutionResumed: &protos.ExecutionResumedEvent{Input: nilIfEmpty(req.GetReason())}}
	return e.suspendOrResume(ctx, req, req.GetInstanceId(), s)
}

func (e *Engine) suspendOrResume(ctx context.Context, req proto.Message, id string, s *event) error {
	to, err := e.addressOf(req, id)
	if err != nil {
		return err
	}
	if err := e.call(ctx, to, methodAddEvent, s, nil); err != nil {
		return err
	}
	if to.appID != "" {
		// The policies of another app may not allow this one to read the status.
		return nil
	}
	_, err = e.wait(ctx, id, untilApplied)
	return err
}

func nilIfEmpty(s *wrapperspb.StringValue) *wrapperspb.StringValue {
	if s.GetValue() == "" {
		return nil
	}
	return s
}

// Terminate returns once an instance has ended. Its descendants follow in the background. If it has ended
// before, Terminate returns once they have the termination.
func (e *Engine) Terminate(ctx context.Context, req *protos.TerminateRequest) error {
	return e.terminate(ctx, req, false)
}

// TerminateByForce is Terminate, but also ends a stalled instance.
func (e *Engine) TerminateByForce(ctx context.Context, req *protos.TerminateRequest) error {
	return e.terminate(ctx, req, true)
}

func (e *Engine) terminate(ctx context.Context, req *protos.TerminateRequest, force bool) error {
	stop := eventAt(e.uniqueTimestamp())
	stop.EventType = &protos.HistoryEvent_ExecutionTerminated{
		ExecutionTerminated: &protos.ExecutionTerminatedEvent{Input: req.GetOutput(), Recurse: req.GetRecursive()},
	}
	to, err := e.addressOf(req, req.GetInstanceId())
	if err != nil {
		return err
	}
	to.force = force
	return e.call(ctx, to, methodAddEvent, stop, nil)
}

// Recover sends again what the history of an instance shows as unfinished: timers, activities and children. For one
// that has ended, it applies the retention policy. It is for instances migrated from Dapr, and does no harm to others.
func (e *Engine) Recover(ctx context.Context, id string) error {
	return e.call(ctx, address{id: id}, methodRecover, nil, nil)
}

// Deliver passes the result of an activity or a child to an instance of any app. It returns nil once the result is
// committed or known to be obsolete. executionID may be empty. A result may be delivered more than once.
func (e *Engine) Deliver(ctx context.Context, appID, instanceID, executionID string, result *protos.HistoryEvent) error {
	return e.call(ctx, address{appID: appID, id: instanceID, expectation: expectation{execution: executionID}}, methodAddEvent, result, nil)
}
