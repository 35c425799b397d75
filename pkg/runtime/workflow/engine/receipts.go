package engine

import (
	"context"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/replay"
	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/signing"
)

// A starting event is an event of raise-or-start. If its instance ends without consuming it, the event goes to a new
// instance. SDKs do not report which events they consume, so each turn finds that out by replays, and stores the result
// as receipts. Replays at the end of the instance would be unreliable, because other code may be deployed by then.

// findReceipts finds out which starting events a completed turn has consumed, by replaying the turn without them.
// Workflow code that relies on an omitted event may throw in such a replay, which does not fail the instance. Any
// goroutine may call findReceipts.
func (e *Engine) findReceipts(ctx context.Context, req *protos.WorkflowRequest, response *protos.WorkflowResponse) ([]workflowhistory.Receipt, error) {
	events := slices.Concat(req.GetPastEvents(), req.GetNewEvents())
	queues := workflowhistory.BufferOf(events, isStarting).Queues()
	for _, a := range response.GetActions() {
		carried := a.GetCompleteWorkflow().GetCarryoverEvents()
		queues = slices.DeleteFunc(queues, func(queue []int) bool { return hasNameOf(carried, events[queue[0]]) })
	}
	if len(queues) == 0 {
		return nil, nil
	}
	return replay.Consumed(req, response, queues, func(past, events []*event) (*protos.WorkflowResponse, error) {
		return e.opts.Replay(ctx, &protos.WorkflowRequest{
			InstanceId: req.GetInstanceId(), ExecutionId: req.GetExecutionId(), PropagatedHistory: req.GetPropagatedHistory(), PastEvents: past, NewEvents: events,
		})
	})
}

// hasNoEffect reports whether a turn has brought only raised events, and has changed nothing, so that it needs no replay.
// customStatus is the one before the turn.
func hasNoEffect(events []*event, customStatus string, response *protos.WorkflowResponse) bool {
	onlyRaised := !slices.ContainsFunc(events, func(e *event) bool { return e.GetEventRaised() == nil })
	// One of several events may have changed the status, and another may have changed it back.
	keepsStatus := response.GetCustomStatus().GetValue() == customStatus && (len(events) == 1 || customStatus == "")
	return onlyRaised && keepsStatus && len(response.GetActions()) == 0
}

func hasNameOf(events []*event, raised *event) bool {
	name := backlogName(raised)
	return slices.ContainsFunc(events, func(e *event) bool { return backlogName(e) == name })
}

// withReceipts returns the events of a turn as the history gets them.
func (t *turn) withReceipts(events []*event) []*event {
	if !t.hasStarting {
		return events
	}
	return slices.Concat([]*event{workflowhistory.WithReceipts(events[0], t.receipts)}, events[1:])
}

// notCarried returns the starting events that a turn discards by continuing as new. A worker that carries over any event
// of a name carries over all that it has buffered.
func (t *turn) notCarried(carried []*event) []*event {
	if !t.hasStarting {
		return nil
	}
	history := slices.Concat(t.request.GetPastEvents(), t.withReceipts(t.request.GetNewEvents()))
	unconsumed, undecided := workflowhistory.BufferOf(history, isStarting).Left()
	return slices.DeleteFunc(append(undecided, unconsumed...), func(e *event) bool { return hasNameOf(carried, e) })
}

// leftovers says what becomes of the starting events of an ended history that are not known to be consumed.
type leftovers struct {
	// passed go to a successor, and kept wait for the user's decision.
	passed, kept, dropped []*event
}

func leftoversOf(history []*event) (l leftovers) {
	if signing.Condemned(history) {
		return l
	}
	unconsumed, undecided := workflowhistory.BufferOf(history, isStarting).Left()
	progress := workflowhistory.ProgressOf(history)
	switch {
	case progress.Terminated != nil:
		return leftovers{dropped: append(undecided, unconsumed...)}
	case progress.Ended.GetExecutionCompleted().GetFailureDetails().GetErrorType() == FailureHistoryLost:
		// The lost rows may have had receipts.
		return leftovers{kept: append(undecided, unconsumed...)}
	}
	l.kept = undecided
	for _, e := range unconsumed {
		if mayStart(e) {
			l.passed = append(l.passed, e)
		} else {
			l.dropped = append(l.dropped, e)
		}
	}
	return l
}

// forRerun returns an ended history without the events that a successor has got. The other starting events become
// ordinary ones, because the indexes in the receipts do not hold for a rerun.
func forRerun(history []*event) (source []*event) {
	passed := leftoversOf(history).passed
	for _, e := range history {
		switch {
		case len(passed) > 0 && e == passed[0]:
			passed = passed[1:]
		case isStarting(e):
			source = append(source, ordinary(e))
		default:
			source = append(source, e)
		}
	}
	return source
}

// missingStarter returns the event that has started the source of a rerun, unless the rerun has copied it. That event
// is a part of the start, and nobody sends it again.
func missingStarter(source, copied []*event) []*event {
	isRaised := func(e *event) bool { return e.GetEventRaised() != nil }
	first := slices.IndexFunc(source, isRaised)
	if first < 0 || !isStarting(source[first]) || mayStart(source[first]) || slices.ContainsFunc(copied, isRaised) {
		return nil
	}
	return []*event{ordinary(source[first])}
}
