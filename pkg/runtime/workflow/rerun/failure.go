package rerun

import (
	"cmp"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/failures"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/steps"
)

// FromFailure returns the history and the inbox of a new instance that goes on from where the source has failed. They
// share no memory with the source, and their results have no attestations.
//
// The history ends before the turn that has brought the failure, so it is empty if the first turn has failed. The inbox
// has what has arrived since, except failures: raised events, and the results of the steps in the history. The caller
// starts the open steps that have no result in the inbox.
//
// Without force, it refuses a source that has completed a new step after the failure. That step may be a compensation,
// and the new instance would rely on what that has undone.
func FromFailure(source []*protos.HistoryEvent, sourceID, newID string, force bool, now time.Time) (history, inbox []*protos.HistoryEvent, err error) {
	progress := workflowhistory.ProgressOf(source)
	end := progress.Ended.GetExecutionCompleted()
	switch parent := progress.Started.GetExecutionStarted().GetParentInstance(); {
	case end.GetWorkflowStatus() != protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED:
		return nil, nil, status.Errorf(codes.FailedPrecondition, `the instance %q is not FAILED: "dapr workflow explain" shows its status and what would help`, sourceID)
	case progress.Started == nil:
		return nil, nil, status.Errorf(codes.FailedPrecondition, "the history of the instance %q has lost its start: start the workflow again", sourceID)
	case parent != nil:
		return nil, nil, status.Errorf(codes.InvalidArgument, "the instance %q is a child workflow: rerun its parent %q", sourceID, parent.GetWorkflowInstance().GetInstanceId())
	}
	copyOf := func(e *event) *event {
		e = proto.CloneOf(e)
		adopt(e, newID, now)
		return e
	}
	cut := failures.FirstToForget(source, end.GetFailureDetails())
	for cut > 0 && source[cut].GetWorkflowStarted() == nil {
		cut--
	}
	if name := firstCompleted(source[cut:]); name != "" && !force {
		return nil, nil, status.Errorf(codes.FailedPrecondition, "the instance %q has run %.100q after the failure, which may have undone earlier steps: "+
			"rerun it from an earlier step with --event-id, or add --force if that step may be forgotten or repeated", sourceID, name)
	}
	var begun workflowhistory.Steps
	for _, e := range withoutInterruptions(source[:cut]) {
		begun.Add(e)
		history = append(history, copyOf(e))
	}
	for _, e := range source[cut:] {
		kind, id, isResult := dedup.Of(e)
		succeeds := isResult && !failures.Is(e) && begun.Awaits(kind, id)
		if succeeds || e.GetEventRaised() != nil || e.GetExecutionStarted() != nil {
			inbox = append(inbox, copyOf(e))
		}
	}
	for _, e := range steps.Open(slices.Concat(history, inbox)) {
		restart(e, sourceID, newID, now)
	}
	return history, inbox, nil
}

// firstCompleted returns the name of the first activity or child that both begins and succeeds in some events, or "".
func firstCompleted(events []*event) string {
	names := make(map[int32]string)
	for _, e := range events {
		if _, id, isResult := dedup.Of(e); isResult && !failures.Is(e) && names[id] != "" {
			return names[id]
		} else if steps.Begins(e) {
			names[e.GetEventId()] = cmp.Or(e.GetTaskScheduled().GetName(), e.GetChildWorkflowInstanceCreated().GetName())
		}
	}
	return ""
}

// withoutInterruptions returns the beginning of a history without its stalls, and without a suspension that ends later.
func withoutInterruptions(events []*event) (kept []*event) {
	resumed := false
	for _, e := range slices.Backward(events) {
		resumed = resumed || e.GetExecutionResumed() != nil
		staysSuspended := e.GetExecutionSuspended() != nil && !resumed
		if e.GetExecutionStalled() == nil && !staysSuspended {
			kept = append(kept, e)
		}
	}
	slices.Reverse(kept)
	return kept
}
