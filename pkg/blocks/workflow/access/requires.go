package access

import (
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/resource"
)

func requiresEvents(rule resource.WorkflowAccessRule) bool {
	return slices.ContainsFunc(rule.Workflows, func(g resource.WorkflowGrant) bool { return len(g.Requires) > 0 }) ||
		slices.ContainsFunc(rule.Activities, func(g resource.ActivityGrant) bool { return g.Requires != nil && len(*g.Requires) > 0 })
}

// evidence returns a function that reports whether a history, which may be nil, has events in an order. Others may lie
// between them. It decodes the history only if a grant asks for that.
func evidence(history *protos.PropagatedHistory) func([]resource.RequiredEvent) bool {
	var recorded []resource.RequiredEvent
	return func(required []resource.RequiredEvent) bool {
		if recorded == nil && len(required) > 0 {
			recorded = eventsOf(history)
		}
		rest := recorded
		for _, e := range required {
			at := slices.Index(rest, e)
			if at < 0 {
				return false
			}
			rest = rest[at+1:]
		}
		return true
	}
}

// eventsOf returns the events of a history that a policy can name, the oldest first.
func eventsOf(history *protos.PropagatedHistory) []resource.RequiredEvent {
	var all []resource.RequiredEvent
	for _, chunk := range history.GetChunks() {
		add := func(eventType, name string) {
			all = append(all, resource.RequiredEvent{AppID: chunk.GetAppId(), EventType: eventType, Name: name})
		}
		// A result has only the id of its step, and each chunk has its own ids.
		activities, children := make(map[int32]string), make(map[int32]string)
		for _, raw := range chunk.GetRawEvents() {
			var e protos.HistoryEvent
			if proto.Unmarshal(raw, &e) != nil {
				continue
			}
			switch t := e.GetEventType().(type) {
			case *protos.HistoryEvent_TaskScheduled:
				activities[e.GetEventId()] = t.TaskScheduled.GetName()
				add(resource.EventActivityStarted, t.TaskScheduled.GetName())
			case *protos.HistoryEvent_TaskCompleted:
				add(resource.EventActivityCompleted, activities[t.TaskCompleted.GetTaskScheduledId()])
			case *protos.HistoryEvent_ChildWorkflowInstanceCreated:
				children[e.GetEventId()] = t.ChildWorkflowInstanceCreated.GetName()
				add(resource.EventWorkflowStarted, t.ChildWorkflowInstanceCreated.GetName())
			case *protos.HistoryEvent_ChildWorkflowInstanceCompleted:
				add(resource.EventWorkflowCompleted, children[t.ChildWorkflowInstanceCompleted.GetTaskScheduledId()])
			case *protos.HistoryEvent_EventRaised:
				add(resource.EventRaised, t.EventRaised.GetName())
			}
		}
	}
	return all
}
