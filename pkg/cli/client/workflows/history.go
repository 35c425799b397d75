package workflows

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// TurnBegins is the Type of the event that begins each turn of a workflow.
const TurnBegins = "WorkflowStarted"

// Event is one event of a history. The JSON names are a contract with the tools that read them.
type Event struct {
	Namespace string `json:"namespace"`
	AppID     string `json:"appID"`
	// Play counts the turns of the workflow up to this event.
	Play int    `json:"play"`
	Type string `json:"type"`
	// Name identifies the workflow, activity, timer or raised event. A result has the name of its task.
	Name string `json:"name,omitempty"`
	// ID numbers the tasks that the workflow has begun. A rerun starts from one of them.
	ID        *int32    `json:"eventId,omitempty"`
	Timestamp time.Time `json:"timestamp"`
	// Elapsed is the time since the task began for a result, else since the previous event.
	Elapsed string `json:"elapsed"`
	// Status is the instance's runtime status after the event.
	Status string `json:"status"`
	// Details has the main facts as "name=value" with spaces between them.
	Details string `json:"details,omitempty"`
	// Router names the apps of a task that runs in another app, as "from->to".
	Router      string `json:"router,omitempty"`
	ExecutionID string `json:"executionId,omitempty"`
	// Attrs has the input or output, and further facts, as "name=value" with semicolons between them.
	Attrs string `json:"attrs,omitempty"`
	// Data is the input or output alone.
	Data *string `json:"data,omitempty"`
	// ErrorType, ErrorMessage and StackTrace describe a failure. Details and Attrs have them too.
	ErrorType    string `json:"errorType,omitempty"`
	ErrorMessage string `json:"errorMessage,omitempty"`
	StackTrace   string `json:"stackTrace,omitempty"`
}

// MarshalJSON implements json.Marshaler. As in Dapr's output, an empty name or details is null, not absent.
func (e Event) MarshalJSON() ([]byte, error) {
	type fields Event
	orNull := func(text string) *string {
		if text == "" {
			return nil
		}
		return &text
	}
	return json.Marshal(struct {
		fields
		Name    *string `json:"name"`
		Details *string `json:"details"`
	}{fields(e), orNull(e.Name), orNull(e.Details)})
}

// History returns all events of an instance, the oldest first.
func (a *App) History(ctx context.Context, id string) ([]Event, error) {
	events := []Event{}
	t := timeline{tasks: map[int32]Event{}}
	_, err := a.eachEvent(ctx, id, func(stored *protos.HistoryEvent) {
		e := t.next(stored)
		e.Namespace, e.AppID = a.Namespace, a.ID
		events = append(events, e)
	})
	if err != nil {
		return nil, err
	}
	return events, nil
}

// Recorded returns what a worker gets of an instance: its events, and the history that it has got from its caller, or nil.
func (a *App) Recorded(ctx context.Context, id string) (events []*protos.HistoryEvent, propagated *protos.PropagatedHistory, err error) {
	text, err := a.eachEvent(ctx, id, func(e *protos.HistoryEvent) { events = append(events, e) })
	if err != nil || text == nil {
		return events, nil, err
	}
	propagated = new(protos.PropagatedHistory)
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(text, propagated); err != nil {
		return nil, nil, fmt.Errorf("read the propagated history: %w", err)
	}
	return events, propagated, nil
}

func (a *App) eachEvent(ctx context.Context, id string, use func(*protos.HistoryEvent)) (propagated json.RawMessage, err error) {
	for from := 0; ; {
		var page workflowapi.History
		if err := a.call(ctx, http.MethodGet, id, workflowapi.HistoryPart+"?from="+strconv.Itoa(from), nil, &page); err != nil {
			return nil, err
		}
		for i, text := range page.Events {
			var stored protos.HistoryEvent
			if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(text, &stored); err != nil {
				return nil, fmt.Errorf("read event %d of the history: %w", from+i, err)
			}
			use(&stored)
		}
		if page.Next <= from {
			return page.Propagated, nil
		}
		from = page.Next
	}
}

// timeline has what an event needs to know of those before it.
type timeline struct {
	play     int
	progress workflowhistory.Progress
	last     time.Time
	tasks    map[int32]Event
}

func (t *timeline) next(stored *protos.HistoryEvent) Event {
	e := Event{Type: typeOf(stored), Timestamp: stored.GetTimestamp().AsTime()}
	if target := stored.GetRouter().GetTargetAppID(); target != "" {
		e.Router = stored.GetRouter().GetSourceAppID() + "->" + target
	}
	since := cmp.Or(t.last, e.Timestamp)
	if e.beginsTask(stored) {
		e.ID = &stored.EventId
		t.tasks[stored.GetEventId()] = e
	} else if id, ends := e.endsTask(stored); ends {
		e.Details = strings.TrimSpace(fmt.Sprintf("eventId=%d %s", id, e.Details))
		if task, known := t.tasks[id]; known {
			e.Name, since = task.Name, task.Timestamp
		}
	} else {
		t.follow(&e, stored)
	}
	t.progress.Add(stored)
	e.Play, e.Status, e.Elapsed = t.play, t.status(), rounded(e.Timestamp.Sub(since))
	if e.Type != TurnBegins { // a turn is younger than the events that it handles, but comes before them
		t.last = e.Timestamp
	}
	return e
}

func (t *timeline) status() string {
	if t.progress.Terminated != nil && t.progress.Ended == nil { // the same commit has the end
		return "TERMINATED"
	}
	return strings.TrimPrefix(t.progress.Status(nil).String(), "ORCHESTRATION_STATUS_")
}

func typeOf(stored *protos.HistoryEvent) string {
	m := stored.ProtoReflect()
	field := m.WhichOneof(m.Descriptor().Oneofs().ByName("eventType"))
	if field == nil {
		return "Unknown"
	}
	return strings.Replace(strings.TrimSuffix(string(field.Message().Name()), "Event"), "WorkflowInstance", "Workflow", 1)
}

// rounded keeps about three digits. The clocks of two replicas can differ, so d may be negative.
func rounded(d time.Duration) string {
	unit := 100 * time.Microsecond
	for unit < time.Second && d >= 1000*unit {
		unit *= 10
	}
	return max(d, 0).Round(unit).String()
}

// beginsTask describes an event that begins an activity, a child or a timer.
func (e *Event) beginsTask(stored *protos.HistoryEvent) bool {
	switch event := stored.GetEventType().(type) {
	case *protos.HistoryEvent_TaskScheduled:
		e.Name, e.ExecutionID = event.TaskScheduled.GetName(), event.TaskScheduled.GetTaskExecutionId()
		e.data("input", event.TaskScheduled.GetInput())
	case *protos.HistoryEvent_ChildWorkflowInstanceCreated:
		e.Name = event.ChildWorkflowInstanceCreated.GetName()
		e.detail("instance", event.ChildWorkflowInstanceCreated.GetInstanceId())
		e.data("input", event.ChildWorkflowInstanceCreated.GetInput())
	case *protos.HistoryEvent_TimerCreated:
		e.Name = cmp.Or(event.TimerCreated.GetName(), event.TimerCreated.GetExternalEvent().GetName())
		e.detail("fireAt", event.TimerCreated.GetFireAt().AsTime().Format(time.RFC3339))
	case *protos.HistoryEvent_DetachedWorkflowInstanceCreated:
		e.detail("instance", event.DetachedWorkflowInstanceCreated.GetInstanceId())
	default:
		return false
	}
	return true
}

// endsTask describes the result of a task, and returns the task's id.
func (e *Event) endsTask(stored *protos.HistoryEvent) (int32, bool) {
	switch event := stored.GetEventType().(type) {
	case *protos.HistoryEvent_TaskCompleted:
		e.ExecutionID = event.TaskCompleted.GetTaskExecutionId()
		e.data("output", event.TaskCompleted.GetResult())
		return event.TaskCompleted.GetTaskScheduledId(), true
	case *protos.HistoryEvent_TaskFailed:
		e.ExecutionID = event.TaskFailed.GetTaskExecutionId()
		e.failure(event.TaskFailed.GetFailureDetails())
		return event.TaskFailed.GetTaskScheduledId(), true
	case *protos.HistoryEvent_ChildWorkflowInstanceCompleted:
		e.data("output", event.ChildWorkflowInstanceCompleted.GetResult())
		return event.ChildWorkflowInstanceCompleted.GetTaskScheduledId(), true
	case *protos.HistoryEvent_ChildWorkflowInstanceFailed:
		e.failure(event.ChildWorkflowInstanceFailed.GetFailureDetails())
		return event.ChildWorkflowInstanceFailed.GetTaskScheduledId(), true
	case *protos.HistoryEvent_TimerFired:
		return event.TimerFired.GetTimerId(), true
	}
	return 0, false
}

// follow describes an event that concerns the whole instance.
func (t *timeline) follow(e *Event, stored *protos.HistoryEvent) {
	switch event := stored.GetEventType().(type) {
	case *protos.HistoryEvent_WorkflowStarted:
		t.play++
		e.detail("version", event.WorkflowStarted.GetVersion().GetName())
		e.detail("patches", strings.Join(event.WorkflowStarted.GetVersion().GetPatches(), ","))
	case *protos.HistoryEvent_ExecutionStarted:
		started := event.ExecutionStarted
		e.Name, e.ExecutionID = started.GetName(), started.GetWorkflowInstance().GetExecutionId().GetValue()
		e.detail("parent", started.GetParentInstance().GetWorkflowInstance().GetInstanceId())
		e.data("input", started.GetInput())
		e.attr("traceparent", started.GetParentTraceContext().GetTraceParent())
	case *protos.HistoryEvent_ExecutionCompleted:
		e.data("output", event.ExecutionCompleted.GetResult())
		e.failure(event.ExecutionCompleted.GetFailureDetails())
	case *protos.HistoryEvent_ExecutionTerminated:
		e.data("output", event.ExecutionTerminated.GetInput())
	case *protos.HistoryEvent_ExecutionSuspended:
		e.detail("reason", event.ExecutionSuspended.GetInput().GetValue())
	case *protos.HistoryEvent_ExecutionResumed:
		e.detail("reason", event.ExecutionResumed.GetInput().GetValue())
	case *protos.HistoryEvent_ExecutionStalled:
		reason := event.ExecutionStalled.GetReason().String()
		if workflowhistory.FailureOf(event.ExecutionStalled) != nil { // Dapr's protocol has no such reason.
			reason = strings.ToUpper(workflowapi.StallFailure)
		}
		e.detail("reason", reason)
		e.detail("description", event.ExecutionStalled.GetDescription())
	case *protos.HistoryEvent_EventRaised:
		e.Name = event.EventRaised.GetName()
		e.data("input", event.EventRaised.GetInput())
	case *protos.HistoryEvent_EventSent:
		e.Name = event.EventSent.GetName()
		e.detail("instance", event.EventSent.GetInstanceId())
		e.data("input", event.EventSent.GetInput())
	case *protos.HistoryEvent_ContinueAsNew:
		e.data("input", event.ContinueAsNew.GetInput())
	}
}

func (e *Event) detail(name, value string) { addPair(&e.Details, " ", name, value) }

func (e *Event) attr(name, value string) { addPair(&e.Attrs, ";", name, value) }

func (e *Event) data(name string, value *wrapperspb.StringValue) {
	if value.GetValue() != "" {
		e.Data = &value.Value
		e.attr(name, value.GetValue())
	}
}

func (e *Event) failure(f *protos.TaskFailureDetails) {
	e.ErrorType, e.ErrorMessage, e.StackTrace = f.GetErrorType(), f.GetErrorMessage(), f.GetStackTrace().GetValue()
	e.detail("error", e.ErrorMessage)
	e.attr("errorType", e.ErrorType)
	e.attr("stackTrace", e.StackTrace)
}

func addPair(list *string, separator, name, value string) {
	if value == "" {
		return
	}
	if *list != "" {
		*list += separator
	}
	*list += name + "=" + value
}
