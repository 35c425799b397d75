package engine

import (
	"context"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/retry"
	"github.com/hyperdapr/dapr/pkg/history/replay"
	"github.com/hyperdapr/dapr/pkg/history/workersdk"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// Code can read a failure without waiting for it, as with is_failed in Python. If a retry has removed the failure of a fraud
// check and holds that activity, such code would pay. So a turn that would differ with the failure gets it back.

// maxEarlierWaits limits the events of a turn before which replays look for a wait that would explain such a difference.
const maxEarlierWaits = 16

// heldTurn is a turn of an instance with held activities, before its commit.
type heldTurn struct {
	request  *protos.WorkflowRequest
	response *protos.WorkflowResponse
	attempts failures.Attempts
	run      replay.Run
}

// findRead returns the removed failures that the code reads in a turn. It leaves out the awaited activities, which run again.
// Any goroutine may call it.
func (e *Engine) findRead(
	ctx context.Context, req *protos.WorkflowRequest, response *protos.WorkflowResponse, attempts failures.Attempts, awaited []int32,
) (read []*event, _ error) {
	t := heldTurn{request: req, response: response, attempts: attempts, run: e.replayOf(ctx, req)}
	removed := t.removedFailures(awaited)
	if len(removed) == 0 {
		return nil, nil
	}
	together, err := t.replayWith(removed, nil)
	if err != nil || isSameResponse(together, t.response) {
		return nil, err
	}
	for _, failure := range removed {
		reads, err := t.reads(failure)
		if err != nil {
			return nil, err
		}
		if reads {
			read = append(read, failure)
		}
	}
	if len(read) == 0 {
		return nil, nil
	}
	return read, e.attestCopies(req.GetInstanceId(), req.GetPastEvents(), read)
}

// removedFailures rebuilds the last failures of the held activities from the records of the retries.
func (t heldTurn) removedFailures(except []int32) (all []*event) {
	skipped := slices.Clone(except)
	for _, e := range t.request.GetNewEvents() {
		if _, id, isResult := dedup.Of(e); isResult {
			skipped = append(skipped, id)
		}
	}
	for _, retry := range slices.Backward(workflowhistory.Reopenings(t.request.GetPastEvents()...)) {
		for _, step := range retry.Steps {
			a := t.attempts[step.ID]
			isLast := a.FailedAt.UnixMilli() == step.Failed.UnixMilli()
			if !a.Held() || !isLast || slices.Contains(skipped, step.ID) {
				continue
			}
			details := &protos.TaskFailureDetails{ErrorType: step.ErrorType, ErrorMessage: step.Error, IsNonRetriable: true}
			failure := &event{EventId: -1, Timestamp: timestamppb.New(step.Failed)}
			failure.EventType = &protos.HistoryEvent_TaskFailed{TaskFailed: &protos.TaskFailedEvent{TaskScheduledId: step.ID, FailureDetails: details}}
			failures.SetAttempt(failure, a.Failed-1)
			all = append(all, failure)
			skipped = append(skipped, step.ID)
		}
	}
	return all
}

// reads reports whether a failure changes the turn only if it comes before the turn's events, although the code never waits for it.
func (t heldTurn) reads(failure *event) (bool, error) {
	early, err := t.replayWith([]*event{failure}, nil)
	if err != nil || isSameResponse(early, t.response) || rejectsResult(early) {
		return false, err
	}
	late, err := t.replayWith(nil, []*event{failure})
	if err != nil || isSameResponse(early, late) {
		return false, err
	}
	waited, err := t.hasWaitedFor(failure.GetTaskFailed().GetTaskScheduledId())
	return !waited, err
}

// hasWaitedFor reports whether the code waits for an activity until some event of the turn, such as a deadline.
func (t heldTurn) hasWaitedFor(id int32) (bool, error) {
	events := t.request.GetNewEvents()[1:]
	for n := range min(len(events), maxEarlierWaits) {
		ids, err := retry.Awaited(retry.Instance{
			History: t.request.GetPastEvents(), Inbox: events[:n], Attempts: failures.Attempts{id: t.attempts[id]}, Replay: t.run,
			Now: t.request.GetNewEvents()[0].GetTimestamp().AsTime(), WithoutDueTimers: true,
		})
		if err != nil || len(ids) > 0 {
			return len(ids) > 0, err
		}
	}
	return false, nil
}

// replayWith repeats the turn with further events before and after its own.
func (t heldTurn) replayWith(before, after []*event) (*protos.WorkflowResponse, error) {
	events := t.request.GetNewEvents()
	return t.run(t.request.GetPastEvents(), slices.Concat(events[:1], before, events[1:], after))
}

func isSameResponse(a, b *protos.WorkflowResponse) bool {
	return replay.Digest(0).Add(a) == replay.Digest(0).Add(b)
}

func rejectsResult(response *protos.WorkflowResponse) bool {
	return slices.ContainsFunc(response.GetActions(), func(a *protos.WorkflowAction) bool {
		return workersdk.IsRejectedResult(a.GetCompleteWorkflow().GetFailureDetails().GetErrorMessage())
	})
}
