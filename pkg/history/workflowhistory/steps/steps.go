// Package steps finds what is unfinished in a whole history: the activities, timers and children that have begun and
// not ended, and a suspension. The rules are those of package workflowhistory.
package steps

import (
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// Begins reports whether an event begins an activity, a timer or a child.
func Begins(e *protos.HistoryEvent) bool {
	kind, _ := workflowhistory.KindOf(e)
	return kind != dedup.KindNone
}

// Endless reports whether an event creates a timer that never fires, with which SDKs record a wait without a time-out.
func Endless(e *protos.HistoryEvent) bool { return workflowhistory.Endless(e) }

// Suspension returns the ExecutionSuspended that is in force after some lists of events, or nil.
func Suspension(lists ...[]*protos.HistoryEvent) (suspension *protos.HistoryEvent) {
	return workflowhistory.ProgressOf(lists...).Suspension
}

// Open returns the events that have begun a step without a result, in their order. The timer of a wait for an event
// also ends with that event, although it may still fire. If several wait for the same name, the oldest gets it.
func Open(events []*protos.HistoryEvent) []*protos.HistoryEvent {
	var all workflowhistory.Steps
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
