package workflowhistory

import (
	"slices"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
)

// Waits is Steps that also ends a recorded wait whose event comes before it in the history. Every SDK records such a wait
// if it begins and ends in one turn, and the .NET SDK also if it takes the event from its buffer. An unrecorded wait may
// have consumed that event instead, so the response is a likely one: show it to people, and never delete a timer because
// of it. The zero value represents an empty history. It is not safe for concurrent use.
type Waits struct {
	Steps
	// buffered counts the events that no wait seems to have consumed, by their names in upper case. fresh counts those of
	// them that came after all other inputs of the current turn.
	buffered, fresh map[string]int
	// inputs has the start, the results and the raised events of the current turn.
	inputs []*protos.HistoryEvent
	// expected says that one of the inputs is the start, or ends a recorded step.
	expected bool
	// unnamed says that a wait has a timer without a name.
	unnamed bool
}

// Add is Steps.Add, but can also return the timer that the event itself creates.
func (w *Waits) Add(e *protos.HistoryEvent) (ended Step, ok bool) {
	if w.buffered == nil {
		w.buffered, w.fresh = make(map[string]int), make(map[string]int)
	}
	ended, ok = w.Steps.Add(e)
	_, begins := KindOf(e)
	_, _, isResult := dedup.Of(e)
	switch {
	case begins:
		w.forgetConsumed()
		if wait := e.GetTimerCreated().GetExternalEvent(); wait != nil {
			w.unnamed = w.unnamed || e.GetTimerCreated().GetName() == ""
			if !ok && !w.rejectsInputs(e.GetEventId()) && w.takeEarly(strings.ToUpper(wait.GetName())) {
				return w.endWait(e.GetEventId(), wait.GetName()), true
			}
		}
	case ok, isResult, e.GetExecutionStarted() != nil:
		w.inputs = append(w.inputs, e)
		w.expected = true
		clear(w.fresh)
	case e.GetEventRaised() != nil:
		w.inputs = append(w.inputs, e)
		name := strings.ToUpper(e.GetEventRaised().GetName())
		w.buffered[name]++
		w.fresh[name]++
	case e.GetWorkflowStarted() != nil:
		w.inputs = nil
		w.expected = false
		clear(w.fresh)
	}
	return ended, ok
}

// forgetConsumed runs when a step begins. If only unexpected events can have caused that, an unrecorded wait has
// consumed them, and so all earlier events of their names.
func (w *Waits) forgetConsumed() {
	if w.expected {
		return
	}
	for name := range w.fresh {
		delete(w.buffered, name)
	}
	clear(w.fresh)
}

// rejectsInputs reports whether the wait with a timer needs an exact name, which no event of the current turn has.
func (w *Waits) rejectsInputs(id int32) bool {
	mayEndWait := func(e *protos.HistoryEvent) bool { return !w.rejectsCase(id, e.GetEventRaised().GetName()) }
	return len(w.inputs) > 0 && !slices.ContainsFunc(w.inputs, mayEndWait)
}

// takeEarly consumes the event that ends a new wait, and reports whether there is one.
func (w *Waits) takeEarly(name string) bool {
	fromBuffer := w.SeemsDotNet() && w.buffered[name] > 0
	if w.fresh[name] == 0 && !fromBuffer {
		return false
	}
	w.buffered[name]--
	w.fresh[name] = max(w.fresh[name]-1, 0)
	return true
}

// SeemsDotNet reports whether the recorded waits look like those of the .NET SDK, which records a wait exactly if it has
// a timeout. The Go and Java SDKs name the timers of their waits, and the other SDKs number their steps from 1.
func (w *Waits) SeemsDotNet() bool {
	_, fromZero := w.Get(0)
	return w.unnamed && fromZero
}

// Cause returns the event that has woken the workflow in the current turn, or nil if several may have done so.
func (w *Waits) Cause() *protos.HistoryEvent {
	if len(w.inputs) != 1 {
		return nil
	}
	return w.inputs[0]
}
