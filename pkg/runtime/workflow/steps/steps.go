// Package steps finds the activities, timers and children of a workflow that have begun and not ended.
package steps

import (
	"slices"
	"strings"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
)

// Begins reports whether an event begins an activity, a timer or a child.
func Begins(e *protos.HistoryEvent) bool {
	return e.GetTaskScheduled() != nil || e.GetTimerCreated() != nil || e.GetChildWorkflowInstanceCreated() != nil
}

// Open returns the events that have begun a step without a result, in their order. The timer of a wait for an event
// also ends with that event. If several wait for the same name, the oldest gets it.
func Open(events []*protos.HistoryEvent) []*protos.HistoryEvent {
	var (
		begun    []*protos.HistoryEvent
		ended    = make(map[int32]bool)
		timeouts = make(map[string][]int32) // by the event's name, whose case does not matter
	)
	for _, e := range events {
		if _, id, ok := dedup.Of(e); ok {
			ended[id] = true
		} else if Begins(e) {
			begun = append(begun, e)
		}
		if wait := e.GetTimerCreated().GetExternalEvent(); wait != nil {
			name := strings.ToUpper(wait.GetName())
			timeouts[name] = append(timeouts[name], e.GetEventId())
		}
		if raised := e.GetEventRaised(); raised != nil {
			name := strings.ToUpper(raised.GetName())
			waiting := timeouts[name]
			for len(waiting) > 0 && ended[waiting[0]] {
				waiting = waiting[1:]
			}
			if timeouts[name] = waiting; len(waiting) > 0 {
				ended[waiting[0]] = true
			}
		}
	}
	return slices.DeleteFunc(begun, func(e *protos.HistoryEvent) bool { return ended[e.GetEventId()] })
}
