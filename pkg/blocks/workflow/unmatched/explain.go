package unmatched

import (
	"fmt"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// maxExplained limits the names of unconsumed events in an explanation.
const maxExplained = 20

// Explain returns the unconsumed events of a history. It leaves out one that tasks have followed, unless its name is
// a misspelling.
func Explain(history []*protos.HistoryEvent) (all []workflowapi.UnconsumedEvent) {
	for _, u := range workflowhistory.UnconsumedEvents(history) {
		note := "the workflow has begun no step since. Unless the event is early, or one of several that it collects, compare the name with the workflow's code"
		switch {
		case u.Meant != "":
			note = fmt.Sprintf("no step has waited for this name; did you mean %.*s?", maxLength, u.Meant)
		case u.Sequel == workflowhistory.OnlyTimers:
			note = "only timers have followed it. It was early, so the history does not show whether a later wait has taken it: compare the name with the workflow's code"
		case u.Sequel == workflowhistory.Tasks:
			continue
		}
		name := fmt.Sprintf("%.*s", maxLength, u.Event.GetEventRaised().GetName())
		if i := slices.IndexFunc(all, func(e workflowapi.UnconsumedEvent) bool { return e.Name == name }); i >= 0 {
			all[i].Count++
		} else if len(all) < maxExplained {
			all = append(all, workflowapi.UnconsumedEvent{Name: name, Count: 1, Time: u.Event.GetTimestamp().AsTime(), Note: note})
		}
	}
	return all
}

// NeverConsumed removes from the result of Explain the names of which the workflow has consumed other events. A backlog
// reaches the worker a few events early, and those are no sign of a wrong name.
func NeverConsumed(all []workflowapi.UnconsumedEvent, history []*protos.HistoryEvent) []workflowapi.UnconsumedEvent {
	raised := make(map[string]int)
	for _, e := range history {
		raised[e.GetEventRaised().GetName()]++
	}
	return slices.DeleteFunc(all, func(u workflowapi.UnconsumedEvent) bool { return u.Count < raised[u.Name] })
}
