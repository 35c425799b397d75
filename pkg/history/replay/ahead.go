package replay

import (
	"slices"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// turnsAhead is the most turns (runs of the workflow's code) that LookAhead simulates past the end of the recorded
// history, in search of steps that new code has reordered.
const turnsAhead = 10

// LookAhead runs the workflow's code for up to turnsAhead turns past the end of the history, to find reordered steps.
// It returns a mismatch if an input that the history records for one step now goes to a future step instead. For
// example, the history has only pay(A), and new code calls pay(B) and then pay(A), which would pay A twice.
//
// The simulation starts from response, which is the worker's response to a replay of the whole history (last). No
// activity runs: each pending step gets an empty result. Code that needs real results fails, which ends the search. ask
// runs one turn on the worker, and is the only source of errors.
func (l Lost) LookAhead(last Checkpoint, response *protos.WorkflowResponse, ask func(past, events []*protos.HistoryEvent) (*protos.WorkflowResponse, error)) (*Mismatch, error) {
	past := last.Past
	for range turnsAhead {
		past = slices.Clip(past)
		for _, a := range sorted(response) {
			e := eventOfAction(a)
			if e == nil {
				return nil, nil
			}
			e.Timestamp = last.New[0].GetTimestamp()
			past = append(past, e)
		}
		events := slices.Concat(last.New, history(past).emptyResults())
		if len(l.positions) == 0 || len(events) == len(last.New) {
			break
		}
		var err error
		if response, err = ask(past, events); err != nil {
			return nil, err
		}
		if m := l.Find(response); m != nil {
			return m, nil
		}
		past, _ = Again(&protos.WorkflowRequest{PastEvents: past, NewEvents: events}, response)
	}
	return nil, nil
}

// eventOfAction returns a minimal history event for an action that begins an activity, a child workflow or a timer. It
// returns nil for any other action.
func eventOfAction(a *protos.WorkflowAction) *protos.HistoryEvent {
	e := &protos.HistoryEvent{EventId: a.GetId()}
	switch step := stepOfAction(a); step.Kind {
	case Activity:
		e.EventType = &protos.HistoryEvent_TaskScheduled{TaskScheduled: &protos.TaskScheduledEvent{Name: step.Name}}
	case Child:
		e.EventType = &protos.HistoryEvent_ChildWorkflowInstanceCreated{ChildWorkflowInstanceCreated: &protos.ChildWorkflowInstanceCreatedEvent{Name: step.Name}}
	case Timer, Wait:
		timer := &protos.TimerCreatedEvent{FireAt: a.GetCreateTimer().GetFireAt()}
		if step.Kind == Wait {
			timer.Origin = &protos.TimerCreatedEvent_ExternalEvent{ExternalEvent: a.GetCreateTimer().GetExternalEvent()}
		}
		e.EventType = &protos.HistoryEvent_TimerCreated{TimerCreated: timer}
	default:
		return nil
	}
	return e
}

// emptyResults invents a successful result without data for each pending activity, child workflow, timer and wait for
// an event. With these events, a simulation can run the workflow's code past the end of the history.
func (h history) emptyResults() (results []*protos.HistoryEvent) {
	var steps workflowhistory.Steps
	for _, e := range h {
		steps.Add(e)
	}
	for _, at := range steps.Open() {
		id, e := h[at].GetEventId(), &protos.HistoryEvent{EventId: -1, Timestamp: h[at].GetTimestamp()}
		switch step, _ := stepOfEvent(h[at]); step.Kind {
		case Activity:
			e.EventType = &protos.HistoryEvent_TaskCompleted{TaskCompleted: &protos.TaskCompletedEvent{TaskScheduledId: id}}
		case Child:
			e.EventType = &protos.HistoryEvent_ChildWorkflowInstanceCompleted{ChildWorkflowInstanceCompleted: &protos.ChildWorkflowInstanceCompletedEvent{TaskScheduledId: id}}
		case Timer:
			e.EventType = &protos.HistoryEvent_TimerFired{TimerFired: &protos.TimerFiredEvent{TimerId: id, FireAt: h[at].GetTimerCreated().GetFireAt()}}
		case Wait:
			e.EventType = &protos.HistoryEvent_EventRaised{EventRaised: &protos.EventRaisedEvent{Name: step.Name}}
		default:
			continue
		}
		results = append(results, e)
	}
	return results
}
