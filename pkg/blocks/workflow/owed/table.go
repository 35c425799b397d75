// Package owed derives from the record of a workflow instance which work it still owes. One table decides what is sent,
// whether the instance is marked as working, whether it may leave the memory, and when its alarm is due. It does no I/O.
package owed

import (
	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/signing"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

type event = protos.HistoryEvent

// Phase is a row of the table. It follows from the committed record alone.
type Phase uint8

// The phases. In those from Draining on, the execution has ended.
const (
	Unknown Phase = iota // precedes a recovery, which cannot know what has been sent. It has no duties.
	Queued               // waits for a slot. Only a rerun has steps then.
	Running
	Suspended
	Stalled
	Terminating // has a termination without an end, which only Dapr writes.
	Draining    // is terminated, and keeps its slots while its activities run.
	Terminated
	Completed
	Failed
	Tampered  // has failed its verification, so its steps may be forged.
	Continued // is never stored. It has the new steps of a turn that continues as new.
	phases
)

// Kind is a column of the table.
type Kind uint8

// The kinds of work.
const (
	Activity Kind = iota
	Pause         // precedes a further attempt, which is an Activity again.
	Timer         // includes the start time.
	Child         // is the start of a child.
	Event         // is sent to another instance.
	Result        // goes to the parent.
	Slot          // is a place in a queue: Run joins the queue, Hold stays in it, and Drop leaves it.
	kinds
)

// Duty is a cell of the table.
type Duty uint8

// The duties. The zero value is an empty cell.
const (
	Later Duty = iota + 1 // has not begun, and waits for another phase.
	Run                   // starts, and a recovery starts it again.
	Once                  // starts with its commit, and no recovery repeats it.
	Hold                  // goes on if it runs, and otherwise waits for another phase.
	Await                 // goes on if it runs, and is otherwise dropped. The phase lasts until it has ended.
	Drop                  // is not started any more.
)

var table = [phases][kinds]Duty{
	Queued:      {Activity: Later, Pause: Later, Timer: Later, Child: Later, Event: Later, Result: Later, Slot: Run},
	Running:     {Activity: Run, Pause: Run, Timer: Run, Child: Run, Event: Run, Result: Later, Slot: Hold},
	Suspended:   {Activity: Hold, Pause: Run, Timer: Run, Child: Run, Event: Run, Result: Later, Slot: Hold},
	Stalled:     {Activity: Hold, Pause: Hold, Timer: Run, Child: Run, Event: Run, Result: Later, Slot: Hold},
	Terminating: {Activity: Once, Pause: Run, Timer: Run, Child: Once, Event: Once, Result: Later, Slot: Hold},
	Draining:    {Activity: Await, Pause: Drop, Timer: Drop, Child: Drop, Event: Drop, Result: Run, Slot: Hold},
	Terminated:  {Activity: Drop, Pause: Drop, Timer: Drop, Child: Drop, Event: Drop, Result: Run, Slot: Drop},
	Completed:   {Activity: Run, Pause: Drop, Timer: Drop, Child: Run, Event: Run, Result: Run, Slot: Drop},
	Failed:      {Activity: Once, Pause: Hold, Timer: Hold, Child: Run, Event: Run, Result: Run, Slot: Drop},
	Tampered:    {Activity: Once, Pause: Drop, Timer: Drop, Child: Once, Event: Once, Result: Run, Slot: Drop},
	Continued:   {Activity: Drop, Pause: Drop, Timer: Drop, Child: Drop, Event: Once, Result: Later, Slot: Hold},
}

// Duty returns what an instance in this phase does with a kind of work.
func (p Phase) Duty(k Kind) Duty { return table[p][k] }

// Drops reports whether a turn that leads to this phase drops an action. The start of a detached workflow counts as an
// Event, because neither has a result.
func (p Phase) Drops(a *protos.WorkflowAction) bool {
	switch a.GetWorkflowActionType().(type) {
	case *protos.WorkflowAction_ScheduleTask:
		return p.Duty(Activity) == Drop
	case *protos.WorkflowAction_CreateTimer:
		return p.Duty(Timer) == Drop
	case *protos.WorkflowAction_CreateChildWorkflow:
		return p.Duty(Child) == Drop
	case *protos.WorkflowAction_SendEvent, *protos.WorkflowAction_CreateDetachedWorkflow:
		return p.Duty(Event) == Drop
	}
	return true
}

// Ended reports whether the execution has ended.
func (p Phase) Ended() bool { return p >= Draining }

// PhaseOf returns the phase of a record with a history and a ticket.
func PhaseOf(p workflowhistory.Progress, t record.Ticket) Phase {
	switch {
	case p.Ended != nil:
		return phaseAfterEnd(p, t)
	case t.Queued():
		return Queued
	case p.Terminated != nil:
		return Terminating
	case p.Stall != nil:
		return Stalled
	case p.Suspension != nil:
		return Suspended
	}
	return Running
}

func phaseAfterEnd(p workflowhistory.Progress, t record.Ticket) Phase {
	end := p.Ended.GetExecutionCompleted()
	switch {
	case t.Awaits == record.ActivitiesGate:
		return Draining
	case p.Terminated != nil:
		return Terminated
	case end.GetWorkflowStatus() != protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED:
		return Completed
	case end.GetFailureDetails().GetErrorType() == signing.TamperedType:
		return Tampered
	}
	return Failed
}
