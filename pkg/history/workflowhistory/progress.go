// Package workflowhistory derives the status and the open steps of a workflow instance from its history. The engine,
// the stored summary, "explain", the CLI and the dashboard all use it, so they agree. Its types take one event
// at a time, so that the cost of a turn does not grow with the history.
package workflowhistory

import (
	"cmp"

	"github.com/dapr/durabletask-go/api/protos"
)

// Progress has the events of a history that decide the status. The zero value represents an empty history, and a copy
// is independent.
type Progress struct {
	// Started is the first ExecutionStarted, and Ended the first ExecutionCompleted. Like the other fields, each is nil
	// if there is none.
	Started, Ended *protos.HistoryEvent
	// Terminated is set if a termination has caused the end.
	Terminated *protos.ExecutionTerminatedEvent
	// Suspension is the ExecutionSuspended that is in force.
	Suspension *protos.HistoryEvent
	// Stall is the last event, if that is an ExecutionStalled.
	Stall *protos.HistoryEvent
}

// ProgressOf returns the Progress of some lists of events in a row.
func ProgressOf(lists ...[]*protos.HistoryEvent) Progress { return Progress{}.After(lists...) }

// After returns what p would be after some lists of events.
func (p Progress) After(lists ...[]*protos.HistoryEvent) Progress {
	for _, events := range lists {
		for _, e := range events {
			p.Add(e)
		}
	}
	return p
}

// Add takes the next event.
func (p *Progress) Add(e *protos.HistoryEvent) {
	p.Stall = nil
	switch t := e.GetEventType().(type) {
	case *protos.HistoryEvent_ExecutionStarted:
		p.Started = cmp.Or(p.Started, e)
	case *protos.HistoryEvent_ExecutionCompleted:
		p.Ended = cmp.Or(p.Ended, e)
	case *protos.HistoryEvent_ExecutionTerminated:
		p.Terminated = t.ExecutionTerminated
	case *protos.HistoryEvent_ExecutionSuspended:
		p.Suspension = cmp.Or(p.Suspension, e)
	case *protos.HistoryEvent_ExecutionResumed:
		p.Suspension = nil
	case *protos.HistoryEvent_ExecutionStalled:
		p.Stall = e
	}
}

// Start returns the ExecutionStarted, which is in the inbox before the first turn, or nil.
func (p Progress) Start(inbox []*protos.HistoryEvent) *protos.HistoryEvent {
	if p.Started != nil {
		return p.Started
	}
	return ProgressOf(inbox).Started
}

// ExecutionID returns the ID of the execution that an ExecutionStarted begins. It is "" for nil and for other events.
func ExecutionID(started *protos.HistoryEvent) string {
	return started.GetExecutionStarted().GetWorkflowInstance().GetExecutionId().GetValue()
}

// Status returns the status of an instance with this history. The inbox matters only before the first turn, when a
// suspension waits there.
//
// An instance that is both stalled and suspended is STALLED, as in Dapr. The suspension stays in force, so the
// instance is SUSPENDED again after any next event but a resumption.
func (p Progress) Status(inbox []*protos.HistoryEvent) protos.OrchestrationStatus {
	switch {
	case p.Ended != nil:
		return p.Ended.GetExecutionCompleted().GetWorkflowStatus()
	case p.Stall != nil:
		return protos.OrchestrationStatus_ORCHESTRATION_STATUS_STALLED
	case p.Suspension != nil, p.Started == nil && ProgressOf(inbox).Suspension != nil:
		return protos.OrchestrationStatus_ORCHESTRATION_STATUS_SUSPENDED
	case p.Started == nil:
		return protos.OrchestrationStatus_ORCHESTRATION_STATUS_PENDING
	}
	return protos.OrchestrationStatus_ORCHESTRATION_STATUS_RUNNING
}
