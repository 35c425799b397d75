package replay

import (
	"maps"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"
)

// Order renumbers the activities of fan-outs that a worker begins in another order than the history records, as each Python
// process does with a set. The worker then gives each call the result for its own input. The stored history keeps its numbers.
// An Order is immutable, and its zero value changes nothing.
type Order struct {
	// ids has the worker's numbers, by the recorded ones.
	ids map[int32]int32
	// executions has the recorded execution IDs, by those that the worker derives from its numbers.
	executions map[string]string
}

// OrderOf returns the Order in which a response begins the recorded activities of a checkpoint. It is zero unless each
// activity whose input has changed has exactly the name, input and target app of another such activity.
func OrderOf(point Checkpoint, response *protos.WorkflowResponse) Order {
	recordedCalls := make(map[key][]*protos.HistoryEvent)
	var moved []*protos.WorkflowAction
	var app string
	mismatch := point.compare(response, func(at int, a *protos.WorkflowAction) {
		e := point.history[at]
		app = e.GetRouter().GetSourceAppID()
		was, ok := callOfEvent(e)
		now := callOfAction(a, app)
		if !ok || e.GetTaskScheduled() == nil || was == now || was.canonical() == now.canonical() {
			return
		}
		k := key{step: stepOfAction(a), call: was.canonical()}
		recordedCalls[k] = append(recordedCalls[k], e)
		moved = append(moved, a)
	})
	if mismatch != nil || len(moved) == 0 {
		return Order{}
	}
	o := Order{ids: make(map[int32]int32), executions: make(map[string]string)}
	for _, a := range moved {
		k := key{step: stepOfAction(a), call: callOfAction(a, app).canonical()}
		if len(recordedCalls[k]) == 0 {
			return Order{}
		}
		e := recordedCalls[k][0]
		recordedCalls[k] = recordedCalls[k][1:]
		o.ids[e.GetEventId()] = a.GetId()
		if execution := a.GetScheduleTask().GetTaskExecutionId(); execution != "" {
			o.executions[execution] = e.GetTaskScheduled().GetTaskExecutionId()
		}
	}
	// An SDK that numbers its steps differently from the history would give two steps one number.
	if !slices.Equal(slices.Sorted(maps.Keys(o.ids)), slices.Sorted(maps.Values(o.ids))) {
		return Order{}
	}
	return o
}

// IsZero reports whether the Order changes nothing.
func (o Order) IsZero() bool { return len(o.ids) == 0 }

// Equal reports whether two Orders give the same numbers.
func (o Order) Equal(other Order) bool { return maps.Equal(o.ids, other.ids) }

// With returns the Order together with that of another checkpoint.
func (o Order) With(other Order) Order {
	both := Order{ids: make(map[int32]int32), executions: make(map[string]string)}
	for _, part := range []Order{o, other} {
		maps.Copy(both.ids, part.ids)
		maps.Copy(both.executions, part.executions)
	}
	return both
}

// Request returns a request with the worker's numbers. It does not change req.
func (o Order) Request(req *protos.WorkflowRequest) *protos.WorkflowRequest {
	if o.IsZero() {
		return req
	}
	return &protos.WorkflowRequest{
		InstanceId: req.GetInstanceId(), ExecutionId: req.GetExecutionId(), PropagatedHistory: req.GetPropagatedHistory(),
		PastEvents: o.Events(req.GetPastEvents()), NewEvents: o.Events(req.GetNewEvents()),
	}
}

// Events returns events with the worker's numbers. It changes none of the given ones.
func (o Order) Events(events []*protos.HistoryEvent) []*protos.HistoryEvent {
	// The steps stay in the order of their numbers, on which an SDK relies when the history lacks one of its timers.
	positions := make(map[int32]int)
	for at, e := range events {
		if e.GetTaskScheduled() != nil {
			positions[e.GetEventId()] = at
		}
	}
	renumbered := slices.Clone(events)
	for at, e := range events {
		recordedID := activityNumber(e)
		if recordedID == nil {
			continue
		}
		id, isMoved := o.ids[*recordedID]
		if !isMoved {
			continue
		}
		if e.GetTaskScheduled() != nil {
			at = positions[id]
		}
		renumbered[at] = proto.CloneOf(e)
		*activityNumber(renumbered[at]) = id
	}
	return renumbered
}

// activityNumber returns the field in which an event names the activity that it begins or ends, or nil.
func activityNumber(e *protos.HistoryEvent) *int32 {
	switch {
	case e.GetTaskScheduled() != nil:
		return &e.EventId
	case e.GetTaskCompleted() != nil:
		return &e.GetTaskCompleted().TaskScheduledId
	case e.GetTaskFailed() != nil:
		return &e.GetTaskFailed().TaskScheduledId
	}
	return nil
}

// Restore gives the pauses and the further attempts of retry policies in a response, which may be nil, the execution IDs of
// their first attempts. Apps use those as idempotency keys.
func (o Order) Restore(response *protos.WorkflowResponse) {
	for _, a := range response.GetActions() {
		attempt, pause := a.GetScheduleTask(), a.GetCreateTimer().GetActivityRetry()
		if id, ok := o.executions[attempt.GetTaskExecutionId()]; ok {
			attempt.TaskExecutionId = id
		}
		if id, ok := o.executions[pause.GetTaskExecutionId()]; ok {
			pause.TaskExecutionId = id
		}
	}
}
