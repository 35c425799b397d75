package workflowhistory

import (
	"slices"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// Sequel is what a workflow has begun since an event.
type Sequel int

// The sequels, by how likely it is that the workflow has taken the event from its buffer.
const (
	NoStep Sequel = iota
	OnlyTimers
	Tasks
)

// Unconsumed is a raised event that has neither ended a recorded wait nor made its workflow go on.
type Unconsumed struct {
	Event  *protos.HistoryEvent
	Sequel Sequel
	// Meant is the name of a recorded wait of which the event's name is a misspelling, or "".
	Meant string
}

// UnconsumedEvents returns such events of a history, the oldest first. SDKs keep an early event for a later wait, and do
// not record that they take it, so only NoStep is certain. It leaves out an event that was followed by steps if the
// workflow has a recorded wait for its name.
func UnconsumedEvents(history []*protos.HistoryEvent) []Unconsumed {
	var (
		waits   Waits
		found   []Unconsumed
		awaited []string
		// The events of the current turn begin at found[turn]. The turn is mixed if something else has woken the workflow too.
		turn  int
		mixed bool
		// The events in found[:timers] were followed by a timer, and those in found[:tasks] by another step.
		timers, tasks int
	)
	for _, e := range history {
		_, endsWait := waits.Add(e)
		_, begins := KindOf(e)
		_, _, isResult := dedup.Of(e)
		end := e.GetExecutionCompleted()
		goesOn := begins || end != nil && end.GetWorkflowStatus() != protos.OrchestrationStatus_ORCHESTRATION_STATUS_TERMINATED
		switch {
		case e.GetWorkflowStarted() != nil:
			turn, mixed = len(found), false
		case goesOn:
			if !mixed {
				found = found[:turn]
			}
			timers = len(found)
			if e.GetTimerCreated() == nil {
				tasks = len(found)
			}
			if name := e.GetTimerCreated().GetExternalEvent().GetName(); name != "" && !slices.Contains(awaited, name) {
				awaited = append(awaited, name)
			}
		case e.GetEventRaised() != nil && !endsWait:
			found = append(found, Unconsumed{Event: e})
		case endsWait, isResult, e.GetExecutionStarted() != nil:
			mixed = true
		}
	}
	var kept []Unconsumed
	for i, u := range found {
		name := u.Event.GetEventRaised().GetName()
		switch {
		case i < tasks:
			u.Sequel = Tasks
		case i < timers:
			u.Sequel = OnlyTimers
		}
		if !slices.ContainsFunc(awaited, func(other string) bool { return strings.EqualFold(name, other) }) {
			u.Meant = symptom.Meant(name, awaited)
		} else if u.Sequel != NoStep {
			continue
		}
		kept = append(kept, u)
	}
	return kept
}
