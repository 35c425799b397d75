package engine

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate"
	"github.com/google/uuid"
	"google.golang.org/protobuf/types/known/timestamppb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/matching"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/owed"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/history/replay"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

// The types of the failures that the engine itself gives to an instance or to a child.
const (
	// FailureBadAction ends an instance whose worker has responded with something that does not fit the history.
	FailureBadAction = "InvalidWorkflowAction"
	// FailureTerminated is the result of a child that was terminated.
	FailureTerminated = "ChildWorkflowTerminated"
	// FailurePurged is the result of a child that was purged by force.
	FailurePurged = "ChildWorkflowPurged"
	// failureResultRefused replaces the result of an activity or a child that the store does not take.
	failureResultRefused = "ResultRefused"
)

// turnInput is what a worker has got in a turn, and what else decide needs.
type turnInput struct {
	appID, namespace, id string
	past                 *historyIndex
	// events are the new ones. The first is WorkflowStarted.
	events []*event
	// started is the ExecutionStarted of past or of events.
	started *event
	trace   *protos.TraceContext
	now     time.Time
}

// decision is what follows from a response. It has either events, a stall or a restart.
type decision struct {
	// events go to the end of the history. They include those of the input.
	events []*event
	// stall leaves the events of the input waiting.
	stall *protos.ExecutionStalledEvent
	// restart has the first events of the next generation.
	restart []*event
	// effects are the new steps that must happen before the commit of events or of a restart.
	effects []*event
}

// decide turns a worker's response into events. It does no I/O and changes nothing of the instance. It first checks that
// the worker's code fits the history, and makes events only if it does.
func decide(input turnInput, response *protos.WorkflowResponse) decision {
	if unknown := proto119.FindUnknown(response); unknown != "" {
		return decision{stall: workflowhistory.NewerSDKStall(unknown)}
	}
	actions := response.GetActions()
	for _, a := range actions {
		if failure := a.GetCompleteWorkflow().GetFailureDetails(); failure.GetErrorType() == workers.MalformedResponse {
			return input.failure(input.events, errors.New(failure.GetErrorMessage()))
		}
		if why := input.reportedStall(a); why != nil {
			return decision{stall: why}
		}
	}
	version := response.GetVersion()
	recorded := input.past.patches
	reported := appendNew(nil, version.GetPatches())
	if why := patchMismatch(recorded, reported); why != nil {
		return decision{stall: why}
	}

	// Some SDKs keep their actions in a map, and send them in any order.
	slices.SortStableFunc(actions, func(a, b *protos.WorkflowAction) int { return cmp.Compare(a.GetId(), b.GetId()) })
	var begun []*protos.WorkflowAction
	var end *protos.WorkflowAction
	for _, a := range actions {
		if a.GetCompleteWorkflow() == nil {
			begun = append(begun, a)
		} else if end == nil {
			end = a
		}
	}
	if end.GetCompleteWorkflow().GetWorkflowStatus() == continued {
		effects, err := input.apply(nil, slices.DeleteFunc(begun, owed.Continued.Drops), nil)
		if err != nil {
			return input.failure(input.events, err)
		}
		return decision{restart: input.restart(end.GetCompleteWorkflow()), effects: effects}
	}
	events := make([]*event, len(input.events), len(input.events)+len(actions))
	copy(events, input.events)
	newPatches := reported[len(recorded):]
	if len(newPatches) > 0 || version.GetName() != "" {
		events[0] = turnStartedEvent(input.events[0].GetTimestamp().AsTime())
		events[0].GetWorkflowStarted().Version = &protos.WorkflowVersion{Patches: newPatches, Name: version.Name}
	}
	all, err := input.apply(events, begun, end)
	if err != nil {
		return input.failure(events, err)
	}
	return decision{events: all, effects: detachedIn(all[len(events):])}
}

// failure ends the instance after the events of a turn, because the worker's response is invalid.
func (input turnInput) failure(events []*event, why error) decision {
	end := completedEvent(input.past.steps.NextID(), failed, nil, badAction(why), input.now)
	return decision{events: append(slices.Clip(events), end)}
}

func badAction(why error) *protos.TaskFailureDetails {
	return &protos.TaskFailureDetails{ErrorType: FailureBadAction, ErrorMessage: why.Error(), IsNonRetriable: true}
}

// reportedStall returns the stall that an action asks for, or nil. The SDKs for Java and .NET ask by completing the
// workflow as STALLED: the first for a version, the second with the details of a patch.
func (input turnInput) reportedStall(a *protos.WorkflowAction) *protos.ExecutionStalledEvent {
	end := a.GetCompleteWorkflow()
	endsAsStalled := end.GetWorkflowStatus() == stalled
	switch {
	case endsAsStalled && end.GetFailureDetails().GetErrorType() == workers.ResponseTooLarge:
		return tooLargeStall(errors.New(end.GetFailureDetails().GetErrorMessage()))
	case endsAsStalled && end.GetDetails().GetValue() != "":
		return newStall(protos.StalledReason_PATCH_MISMATCH, "%.1000s", end.GetDetails().GetValue())
	case endsAsStalled || a.GetWorkflowVersionNotAvailable() != nil:
		return newStall(protos.StalledReason_VERSION_NOT_AVAILABLE, "Version not available: %s", input.past.version)
	}
	return nil
}

// patchMismatch returns a stall unless the patches that a worker reports begin with those of the history.
func patchMismatch(recorded, reported []string) *protos.ExecutionStalledEvent {
	if len(recorded) == 0 || replay.Patches(recorded, reported) == "" {
		return nil
	}
	return newStall(protos.StalledReason_PATCH_MISMATCH, "Patch mismatch. History patches: [%s], current patches: [%s]. ",
		strings.Join(recorded, ", "), strings.Join(reported, ", "))
}

// apply appends the events of actions, which are sorted by id, unless the history has them already. end may be nil.
func (input turnInput) apply(events []*event, actions []*protos.WorkflowAction, end *protos.WorkflowAction) ([]*event, error) {
	for i, a := range actions {
		e, err := input.eventOf(a)
		if err != nil {
			return nil, err
		}
		kind, _ := workflowhistory.KindOf(e)
		step, known := input.past.steps.Get(a.GetId())
		if step.Endless && !workflowhistory.Endless(e) {
			// Another step may take the id of a timer that never fires.
			known = false
		}
		changesKind := known && step.Kind != kind
		repeatsID := i > 0 && actions[i-1].GetId() == a.GetId()
		if changesKind || repeatsID {
			return nil, fmt.Errorf("the worker has used the number %d for two different steps, so the workflow's code does not fit its history: "+
				"keep the code deterministic, and put each change behind a patch or under another workflow name. %s", a.GetId(), matching.Hint)
		}
		inHistory := known && step.At >= 0
		if !inHistory {
			events = append(events, e)
		}
	}
	if end == nil {
		return events, nil
	}
	if s := end.GetCompleteWorkflow().GetWorkflowStatus(); !hasEnded(s) {
		return nil, fmt.Errorf("the worker has ended the workflow with the status %s: use one that is final", s)
	}
	e, err := input.eventOf(end)
	return append(events, e), err
}

// eventOf returns the event that records an action.
func (input turnInput) eventOf(a *protos.WorkflowAction) (*event, error) {
	if a.GetCreateDetachedWorkflow() != nil {
		return input.detachedEvent(a)
	}
	if sent := a.GetSendEvent(); sent != nil && sent.GetInstance() == nil {
		return nil, fmt.Errorf("the worker sends the event %q to no instance: name one", sent.GetName())
	}
	if timer := a.GetCreateTimer(); timer != nil && timer.GetFireAt().CheckValid() != nil {
		return nil, fmt.Errorf("the timer %d has no time between the years 1 and 9999", a.GetId())
	}
	// The applier scans all events of its state. An empty state keeps its cost independent of the history.
	state := &protos.WorkflowRuntimeState{InstanceId: input.id, StartEvent: &protos.ExecutionStartedEvent{}}
	_, err := runtimestate.NewApplier(input.appID, input.namespace).Actions(state, nil, []*protos.WorkflowAction{a}, input.trace, nil)
	if err != nil || len(state.GetNewEvents()) != 1 {
		return nil, fmt.Errorf("the action %d of the worker (%T) is not supported: use an older SDK, or a newer sidecar", a.GetId(), a.GetWorkflowActionType())
	}
	e := state.GetNewEvents()[0]
	e.Timestamp = timestamppb.New(input.now)
	child := a.GetCreateChildWorkflow()
	if child == nil {
		return e, nil
	}
	// The applier does not know the field that links the retry of a child to its first attempt, so it is copied here.
	more := new(proto119.CreateChildWorkflowAction)
	if err := proto119.Read(child, more); err != nil {
		return nil, err
	}
	err = proto119.Write(e.GetChildWorkflowInstanceCreated(), &proto119.ChildWorkflowInstanceCreatedEvent{RetryParentInstanceInfo: more.GetRetryParentInstanceInfo()})
	return e, err
}

// restart returns the start of the next generation, and the raised events that the workflow carries over.
func (input turnInput) restart(end *protos.CompleteWorkflowAction) []*event {
	old := input.started.GetExecutionStarted()
	start := startEvent(input.now, &protos.ExecutionStartedEvent{
		Name: old.GetName(), Version: cmp.Or(end.GetNewVersion(), old.GetVersion()), Input: end.GetResult(), Tags: old.GetTags(),
		WorkflowInstance: input.nextExecution(), ParentInstance: old.GetParentInstance(),
	})
	start.Router = &protos.TaskRouter{SourceAppID: input.appID}
	events := []*event{start}
	for _, e := range end.GetCarryoverEvents() {
		if e.GetEventRaised() != nil {
			events = append(events, e)
		}
	}
	return events
}

// nextExecution derives the next generation's ID from the current one. The .NET SDK derives GUIDs and the IDs of detached
// workflows from it, which must not change if the turn is repeated.
func (input turnInput) nextExecution() *protos.WorkflowInstance {
	id := uuid.NewSHA1(uuid.Nil, fmt.Append(nil, input.appID, " ", input.id, " after ", executionOf(input.started)))
	return &protos.WorkflowInstance{InstanceId: input.id, ExecutionId: wrapperspb.String(id.String())}
}

func newStall(reason protos.StalledReason, format string, a ...any) *protos.ExecutionStalledEvent {
	return &protos.ExecutionStalledEvent{Reason: reason, Description: new(fmt.Sprintf(format, a...))}
}

func mismatchStall(m replay.Mismatch) *protos.ExecutionStalledEvent {
	if m.Cause == replay.VersionMissing {
		return workflowhistory.MismatchStall(protos.StalledReason_VERSION_NOT_AVAILABLE, m.String())
	}
	description := m.String()
	if m.Cause == replay.InputMoved {
		description += ", so the code has changed or " + replay.IsNotDeterministic
	}
	return workflowhistory.MismatchStall(protos.StalledReason_PATCH_MISMATCH, description)
}

func tooLargeStall(why error) *protos.ExecutionStalledEvent {
	return newStall(protos.StalledReason_PAYLOAD_SIZE_EXCEEDED, "Workflow payload size: %v", why)
}

func newExecution(id string) *protos.WorkflowInstance {
	return &protos.WorkflowInstance{InstanceId: id, ExecutionId: wrapperspb.String(uuid.NewString())}
}

func executionOf(started *event) string { return workflowhistory.ExecutionID(started) }

func nameOf(started *event) string { return started.GetExecutionStarted().GetName() }

// parentOf returns the parent that an ExecutionStarted names, or nil.
func parentOf(started *event) *protos.ParentInstanceInfo {
	return started.GetExecutionStarted().GetParentInstance()
}

// eventAt returns an event that has no id. The caller sets its type.
func eventAt(t time.Time) *event { return &event{EventId: -1, Timestamp: timestamppb.New(t)} }

func startEvent(t time.Time, started *protos.ExecutionStartedEvent) *event {
	e := eventAt(t)
	e.EventType = &protos.HistoryEvent_ExecutionStarted{ExecutionStarted: started}
	return e
}

func turnStartedEvent(t time.Time) *event {
	e := eventAt(t)
	e.EventType = &protos.HistoryEvent_WorkflowStarted{WorkflowStarted: &protos.WorkflowStartedEvent{}}
	return e
}

func completedEvent(id int32, s protos.OrchestrationStatus, result *wrapperspb.StringValue, failure *protos.TaskFailureDetails, t time.Time) *event {
	return &event{EventId: id, Timestamp: timestamppb.New(t), EventType: &protos.HistoryEvent_ExecutionCompleted{
		ExecutionCompleted: &protos.ExecutionCompletedEvent{WorkflowStatus: s, Result: result, FailureDetails: failure},
	}}
}
