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
// instance. SDKs do not report which events they consume, so each turn finds that out, and stores the result
// as receipts. Replays at the end of the instance would be unreliable, because other code may be deployed by then.

// findReceipts finds out which starting events a completed turn has consumed, if necessary by replaying the turn without them.
// Workflow code that relies on an omitted event may throw in such a replay, which does not fail the instance. Any
// goroutine may call findReceipts. customStatus is the one before the turn.
func (e *Engine) findReceipts(ctx context.Context, workflow, customStatus string, req *protos.WorkflowRequest, response *protos.WorkflowResponse) (
	receipts []workflowhistory.Receipt, _ error,
) {
	readsAll := e.opts.ReadsAllEvents != nil && e.opts.ReadsAllEvents(workflow)
	if !readsAll && hasNoEffect(req.GetNewEvents()[1:], customStatus, response) {
		return nil, nil
	}
	events := slices.Concat(req.GetPastEvents(), req.GetNewEvents())
	queues := workflowhistory.BufferOf(events, isStarting).Queues()
	for _, a := range response.GetActions() {
		carried := a.GetCompleteWorkflow().GetCarryoverEvents()
		queues = slices.DeleteFunc(queues, func(queue []int) bool { return hasNameOf(carried, events[queue[0]]) })
	}
	if len(queues) == 0 {
		return nil, nil
	}
	if readsAll {
		for _, queue := range queues {
			receipts = append(receipts, workflowhistory.Receipt{At: queue[len(queue)-1], Fate: workflowhistory.Consumed})
		}
		return receipts, nil
	}
	return replay.Consumed(req, response, queues, e.recordsWaits(), func(past, events []*event) (*protos.WorkflowResponse, error) {
		return e.opts.Replay(ctx, &protos.WorkflowRequest{
			InstanceId: req.GetInstanceId(), ExecutionId: req.GetExecutionId(), PropagatedHistory: req.GetPropagatedHistory(), PastEvents: past, NewEvents: events,
		})
	})
}

func (e *Engine) recordsWaits() bool { return e.opts.RecordsWaits != nil && e.opts.RecordsWaits() }

// reportPassed logs and counts the events that a successor gets although the workflow may have read and ignored them.
func (s *scope) reportPassed(tx *transaction) {
	if tx.passed == 0 || s.engine.recordsWaits() {
		return
	}
	opts := &s.engine.opts
	opts.Log.Info("events that had no effect go to the next instance: if the workflow has read them, add it to spec.workflow.readsAllEvents",
		"instance", s.id, "workflow", nameOf(tx.started), "events", tx.passed)
	opts.Observer.EventsPassed(nameOf(tx.started), tx.passed)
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
	case progress.Status(nil) == failed:
		// A failed run keeps the event that has started it for its rerun.
		return leftovers{passed: slices.DeleteFunc(unconsumed, isStarter), kept: undecided}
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
func forRerun(history []*event) []*event {
	source := withoutPassed(history)
	for i, e := range source {
		if isStarting(e) {
			source[i] = ordinary(e)
		}
	}
	return source
}

func withoutPassed(history []*event) (rest []*event) {
	passed := leftoversOf(history).passed
	for _, e := range history {
		if len(passed) > 0 && e == passed[0] {
			passed = passed[1:]
		} else {
			rest = append(rest, e)
		}
	}
	return rest
}

// missingEvents returns the starting events that a rerun needs beside those that it has copied, because nobody sends them
// again: all that a failed source has consumed, and the one that has started any source. They start no successor.
func missingEvents(source, copied []*event) (missing []*event) {
	isOther := func(e *event) bool { return e.GetEventRaised() == nil }
	own := slices.DeleteFunc(withoutPassed(source), isOther)
	known := len(slices.DeleteFunc(slices.Clone(copied), isOther))
	hasFailed := workflowhistory.ProgressOf(source).Status(nil) == failed
	undecided := leftoversOf(source).kept // These have an instance of their own, whose rerun delivers them.
	for _, e := range own[known:] {
		wasConsumed := isStarting(e) && !slices.Contains(undecided, e)
		if isStarter(e) || hasFailed && wasConsumed {
			missing = append(missing, asStarter(e))
		}
	}
	return missing
}
