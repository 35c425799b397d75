package workflowhistory

import (
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
)

// Begins reports whether an event begins an activity, a timer or a child.
func Begins(e *protos.HistoryEvent) bool {
	kind, _ := KindOf(e)
	return kind != dedup.KindNone
}

// OpenStepsOf returns the events that have begun a step without a result, in their order. The timer of a wait for an event
// also ends with that event, although it may still fire. If several wait for the same name, the oldest gets it.
func OpenStepsOf(events []*protos.HistoryEvent) []*protos.HistoryEvent {
	var all Steps
	for _, e := range events {
		all.Add(e)
	}
	var open []*protos.HistoryEvent
	for _, i := range all.Open() {
		if Begins(events[i]) {
			open = append(open, events[i])
		}
	}
	return open
}
