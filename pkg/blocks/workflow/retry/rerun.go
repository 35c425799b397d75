package retry

import (
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/helpers"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"github.com/google/uuid"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// This file makes the history of a new workflow instance that goes on from an event of a finished one.
//
// Its errors are gRPC statuses with Dapr's codes and texts.

// NewRerunID returns the ID of the new instance: that of the request, or a random one.
func NewRerunID(req *protos.RerunWorkflowFromEventRequest) (string, error) {
	switch id := req.GetNewInstanceID(); {
	case req.GetSourceInstanceID() == "":
		return "", status.Error(codes.InvalidArgument, "rerun workflow source instance ID is required")
	case id == req.GetSourceInstanceID():
		return "", status.Error(codes.InvalidArgument, "rerun workflow instance ID must be different from the original instance ID")
	case id != "":
		return id, nil
	}
	return uuid.NewString(), nil
}

// NoRerunSource returns the error for a source that does not exist.
func NoRerunSource(id string) error {
	return status.Errorf(codes.NotFound, "workflow instance does not exist with ID '%s'", id)
}

// RerunExists returns the error for a new ID that is in use, also by a finished instance.
func RerunExists(id string) error {
	return status.Errorf(codes.AlreadyExists, "workflow '%s' has already been created", id)
}

// RerunHistory returns the history of the new instance, which shares no memory with the source's.
//
// It ends with the request's event and the steps that began together with it. The caller commits it with an empty
// inbox and starts what workflowhistory.OpenStepsOf finds in it; a turn is not needed. Timers keep their time, so one that is over
// fires at once. Children that run again get IDs below newID.
func RerunHistory(source []*protos.HistoryEvent, req *protos.RerunWorkflowFromEventRequest, newID string, now time.Time) ([]*protos.HistoryEvent, error) {
	at, err := find(source, req)
	if err != nil {
		return nil, err
	}
	end := at + 1
	for end < len(source) && workflowhistory.Begins(source[end]) {
		end++
	}
	history := copies(source[:end], newID, now)
	for _, e := range workflowhistory.OpenStepsOf(history) {
		restart(e, req.GetSourceInstanceID(), newID, now)
	}
	if err := overwrite(history[at], req); err != nil {
		return nil, err
	}
	history = slices.DeleteFunc(history, func(e *event) bool { return e.GetExecutionTerminated() != nil })
	return withChildrenAtResults(history), nil
}

// find returns the index of the request's event.
func find(source []*event, req *protos.RerunWorkflowFromEventRequest) (int, error) {
	first := func(match func(*event) bool) int { return slices.IndexFunc(source, match) }
	ended := first(func(e *event) bool { return e.GetExecutionCompleted() != nil })
	if ended < 0 {
		return 0, status.Errorf(codes.InvalidArgument, "'%s' is not in a terminal state", req.GetSourceInstanceID())
	}
	if first(func(e *event) bool { return e.GetExecutionStarted().GetParentInstance() != nil }) >= 0 {
		return 0, status.Errorf(codes.InvalidArgument, "'%s': cannot rerun from child-workflows", req.GetSourceInstanceID())
	}
	named := func(e *event) bool { return int64(e.GetEventId()) == int64(req.GetEventID()) }
	for at, e := range slices.Backward(source[:ended]) { // a step may have replaced an endless timer
		if named(e) && workflowhistory.Begins(e) {
			return at, nil
		}
	}
	if at := first(named); at >= 0 {
		return 0, status.Errorf(codes.NotFound, "target event '%T' with ID '%d' is not an event that can be rerun", source[at].GetEventType(), req.GetEventID())
	}
	return 0, status.Errorf(codes.NotFound, "does not have history event with ID '%d'", req.GetEventID())
}

// copies returns a copy of each event for a new instance.
func copies(events []*event, newID string, now time.Time) (all []*event) {
	for _, e := range events {
		e = proto.CloneOf(e)
		adopt(e, newID, now)
		all = append(all, e)
	}
	return all
}

// adopt removes from an event what holds only for the source.
func adopt(e *event, newID string, now time.Time) {
	switch t := e.GetEventType().(type) {
	case *protos.HistoryEvent_ExecutionStarted:
		e.Timestamp = timestamppb.New(now) // workers take their time from WorkflowStarted
		t.ExecutionStarted.WorkflowInstance = &protos.WorkflowInstance{InstanceId: newID, ExecutionId: wrapperspb.String(uuid.NewString())}
	case *protos.HistoryEvent_WorkflowStarted:
		for _, r := range workflowhistory.Reopenings(e) {
			r.Children = nil // The rerun starts children of its own.
			e.ProtoReflect().SetUnknown(r.Event().ProtoReflect().GetUnknown())
		}
	case *protos.HistoryEvent_TaskCompleted:
		t.TaskCompleted.Attestation, t.TaskCompleted.SignerCertificate = nil, nil
	case *protos.HistoryEvent_TaskFailed:
		t.TaskFailed.Attestation, t.TaskFailed.SignerCertificate = nil, nil
	case *protos.HistoryEvent_ChildWorkflowInstanceCompleted:
		t.ChildWorkflowInstanceCompleted.Attestation, t.ChildWorkflowInstanceCompleted.SignerCertificate = nil, nil
	case *protos.HistoryEvent_ChildWorkflowInstanceFailed:
		t.ChildWorkflowInstanceFailed.Attestation, t.ChildWorkflowInstanceFailed.SignerCertificate = nil, nil
	}
}

// restart changes the event that has begun a step which runs again.
func restart(e *event, sourceID, newID string, now time.Time) {
	e.Timestamp = timestamppb.New(now)
	source := &protos.RerunParentInstanceInfo{InstanceID: sourceID}
	switch t := e.GetEventType().(type) {
	case *protos.HistoryEvent_TaskScheduled:
		t.TaskScheduled.RerunParentInstanceInfo = source
	case *protos.HistoryEvent_TimerCreated:
		t.TimerCreated.RerunParentInstanceInfo = source
	case *protos.HistoryEvent_ChildWorkflowInstanceCreated:
		t.ChildWorkflowInstanceCreated.RerunParentInstanceInfo = source
		t.ChildWorkflowInstanceCreated.InstanceId = helpers.GenerateChildWorkflowInstanceID(newID, e.GetEventId())
	}
}

// overwrite gives the request's input and child ID to its event.
func overwrite(e *event, req *protos.RerunWorkflowFromEventRequest) error {
	var input **wrapperspb.StringValue
	childID, child := req.GetNewChildWorkflowInstanceID(), e.GetChildWorkflowInstanceCreated()
	switch task := e.GetTaskScheduled(); {
	case child != nil:
		if input = &child.Input; childID != "" {
			child.InstanceId = childID
		}
	case task != nil && childID != "":
		return status.Errorf(codes.InvalidArgument, "cannot set new child workflow instance ID on activity event '%d'", e.GetEventId())
	case task != nil:
		input = &task.Input
	case req.GetOverwriteInput():
		return status.Errorf(codes.InvalidArgument, "cannot write input to timer event '%d'", e.GetEventId())
	case childID != "":
		return status.Errorf(codes.InvalidArgument, "cannot set new child workflow instance ID on timer event '%d'", e.GetEventId())
	}
	if req.GetOverwriteInput() {
		*input = proto.CloneOf(req.GetInput())
	}
	return nil
}

// withChildrenAtResults moves the creation of each finished child to just before its result, where Dapr's reruns
// have it.
func withChildrenAtResults(history []*event) []*event {
	finished := make(map[int32]bool)
	for _, e := range history {
		if kind, id, _ := dedup.Of(e); kind == dedup.KindChild {
			finished[id] = true
		}
	}
	moved, held := make([]*event, 0, len(history)), make(map[int32]*event)
	for _, e := range history {
		if e.GetChildWorkflowInstanceCreated() != nil && finished[e.GetEventId()] {
			held[e.GetEventId()] = e
			continue
		}
		if kind, id, _ := dedup.Of(e); kind == dedup.KindChild {
			if created := held[id]; created != nil && finished[id] {
				moved = append(moved, created)
			}
			finished[id] = false
		}
		moved = append(moved, e)
	}
	return moved
}
