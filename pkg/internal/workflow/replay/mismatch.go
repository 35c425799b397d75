// Package replay checks whether the code of a workflow matches the history of an instance. It does no I/O.
//
// The SDKs do not detect changed code reliably. Python and JavaScript fail the workflow if a step has another kind or
// name. Go and Java compare only the kind, and pass the error to the workflow, which may swallow it. .NET compares
// nothing.
//
// So Checkpoints builds requests that make a worker repeat each recorded turn, and this package compares the steps
// itself. Comparison also compares their inputs. Diagnose needs no extra requests, but finds only what an ordinary turn
// reveals.
package replay

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
)

// Cause is the way in which code does not fit a history.
type Cause string

// The causes of a Mismatch.
const (
	// StepChanged says that the code does not begin a step that the history has.
	StepChanged Cause = "step"
	// WorkflowMissing says that the worker has no workflow of this name.
	WorkflowMissing Cause = "workflow"
	// VersionMissing says that the worker lacks the named version with which the instance has begun.
	VersionMissing Cause = "version"
	// PatchChanged says that the code does not ask for the recorded patches in their order.
	PatchChanged Cause = "patch"
	// Throws says that the code fails on events that the instance once processed without failing. Only a Checkpoint finds
	// this.
	Throws Cause = "error"
	// InputMoved says that the code gives the recorded input of one step to another step. Only Comparison and Lost find
	// this.
	InputMoved Cause = "moved"
	// NotDeterministic says that replays of one history get different responses.
	NotDeterministic Cause = "nondeterministic"
)

// IsNotDeterministic is the phrase that marks a stall as possibly caused by nondeterministic code, which a rollback
// would not fix. `dapr workflow explain` looks for the phrase in the stall's description.
const IsNotDeterministic = "is not deterministic"

// Kind is what a step does.
type Kind string

// The kinds of a Step. End, Missing and Other are never recorded steps: they say what the code does in place of one.
const (
	Activity Kind = "activity"
	Child    Kind = "child"
	Timer    Kind = "timer"
	// Wait is the timer with which an SDK records a wait for an external event.
	Wait     Kind = "wait"
	Send     Kind = "send"
	Detached Kind = "detached"
	// End is the end of the workflow, or continue-as-new.
	End Kind = "end"
	// Missing says that the code begins no step at this point.
	Missing Kind = "missing"
	// Other says that the worker has not revealed what the code does.
	Other Kind = "other"
)

// Step is an operation that a workflow begins, such as the activity "charge". Timers and detached workflows have no
// name.
type Step struct {
	Kind Kind   `json:"kind"`
	Name string `json:"name,omitempty"`
}

// String returns a phrase that can follow "was" or "is now".
func (s Step) String() string {
	switch s.Kind {
	case Activity:
		if s.Name == "" {
			return "an activity"
		}
		return s.Name
	case Child:
		return strings.TrimSpace("the child workflow " + s.Name)
	case Timer:
		return "a timer"
	case Wait:
		return "a wait for the event " + s.Name
	case Send:
		return "the sending of the event " + s.Name
	case Detached:
		return "a detached workflow"
	case End:
		return "the end of the workflow"
	case Missing:
		return "missing"
	}
	return "missing or different"
}

// Mismatch says how code differs from a history. It is comparable, and its texts come from the app: escape them for a
// terminal.
type Mismatch struct {
	Cause    Cause  `json:"cause"`
	Workflow string `json:"workflow"`
	// Position is the step's place in the history, from 1. Was is the recorded step, and Now is the step that the code
	// begins instead. All three are set only for StepChanged and InputMoved.
	Position int  `json:"step,omitempty"`
	Was      Step `json:"was,omitzero"`
	Now      Step `json:"now,omitzero"`
	// Open says that the recorded step has no result yet. If it is an activity, the new code must keep that activity
	// registered.
	Open bool `json:"open,omitempty"`
	// Detail is the version's name for VersionMissing, and otherwise an optional description. This package puts no inputs
	// into it, but for Throws it is the first line of the app's error, which may quote data.
	Detail string `json:"detail,omitempty"`
}

// String returns a clause such as "step 4 of order was charge, and is now reserve".
func (m Mismatch) String() string {
	switch m.Cause {
	case StepChanged:
		return fmt.Sprintf("step %d of %s was %s, and is now %s", m.Position, m.Workflow, m.Was, m.Now)
	case WorkflowMissing:
		return fmt.Sprintf("the workflow %s is not registered", m.Workflow)
	case VersionMissing:
		if m.Detail == "" {
			return fmt.Sprintf("the version of %s is not registered", m.Workflow)
		}
		return fmt.Sprintf("the version %s of %s is not registered", m.Detail, m.Workflow)
	case PatchChanged:
		return fmt.Sprintf("the patches of %s have changed: %s", m.Workflow, m.Detail)
	case InputMoved:
		return fmt.Sprintf("step %d of %s (%s) %s", m.Position, m.Workflow, m.Was, m.Detail)
	case NotDeterministic:
		return fmt.Sprintf("%s %s: %s", m.Workflow, IsNotDeterministic, cmp.Or(m.Detail, "replays of one history differ"))
	}
	return fmt.Sprintf("%s fails on its recorded history: %s", m.Workflow, m.Detail)
}

// stepOfEvent returns the step that an event begins, if it begins one.
func stepOfEvent(e *protos.HistoryEvent) (Step, bool) {
	switch t := e.GetEventType().(type) {
	case *protos.HistoryEvent_TaskScheduled:
		return Step{Activity, t.TaskScheduled.GetName()}, true
	case *protos.HistoryEvent_ChildWorkflowInstanceCreated:
		return Step{Child, t.ChildWorkflowInstanceCreated.GetName()}, true
	case *protos.HistoryEvent_TimerCreated:
		return timerStep(t.TimerCreated.GetExternalEvent()), true
	case *protos.HistoryEvent_EventSent:
		return Step{Send, t.EventSent.GetName()}, true
	case *protos.HistoryEvent_DetachedWorkflowInstanceCreated:
		return Step{Kind: Detached}, true
	}
	return Step{}, false
}

func stepOfAction(a *protos.WorkflowAction) Step {
	switch t := a.GetWorkflowActionType().(type) {
	case *protos.WorkflowAction_ScheduleTask:
		return Step{Activity, t.ScheduleTask.GetName()}
	case *protos.WorkflowAction_CreateChildWorkflow:
		return Step{Child, t.CreateChildWorkflow.GetName()}
	case *protos.WorkflowAction_CreateTimer:
		return timerStep(t.CreateTimer.GetExternalEvent())
	case *protos.WorkflowAction_SendEvent:
		return Step{Send, t.SendEvent.GetName()}
	case *protos.WorkflowAction_CreateDetachedWorkflow:
		return Step{Kind: Detached}
	case *protos.WorkflowAction_CompleteWorkflow:
		return Step{Kind: End}
	}
	return Step{Kind: Other}
}

func timerStep(wait *protos.TimerOriginExternalEvent) Step {
	if wait != nil {
		return Step{Wait, wait.GetName()}
	}
	return Step{Kind: Timer}
}

// fits reports whether the step that the code begins can take the result of a recorded step. Only kinds and names count.
// A timer and a wait for an event match each other, because older SDKs record a wait's timeout as a plain timer.
func fits(was, now Step) bool {
	switch {
	case was.Kind == Wait && now.Kind == Wait:
		return strings.EqualFold(was.Name, now.Name)
	case was.Kind == Wait || was.Kind == Timer:
		return now.Kind == Wait || now.Kind == Timer
	}
	return was == now
}

// endless reports whether an action creates the timer of a wait without a time-out.
func endless(a *protos.WorkflowAction) bool {
	timer := a.GetCreateTimer()
	return timer != nil && workflowhistory.Endless(&protos.HistoryEvent{
		EventType: &protos.HistoryEvent_TimerCreated{TimerCreated: &protos.TimerCreatedEvent{FireAt: timer.GetFireAt()}},
	})
}
