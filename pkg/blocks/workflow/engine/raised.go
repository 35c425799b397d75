package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/raised"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/history/replay"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// This file applies the rules of package raised to an instance and its turns.

func (x *historyIndex) execution(history []*event) raised.Execution {
	return raised.Execution{History: history, Steps: &x.steps, HasStarted: x.Started != nil}
}

// HeldBack returns how many events of an inbox the next turn does not get, because they are a backlog of raise-or-start.
func HeldBack(history, inbox []*protos.HistoryEvent) int {
	return len(inbox) - len(newHistoryIndex(history).execution(history).Offer(inbox).Events())
}

// take returns a change that uses the events of an offer.
func take(o raised.Offer) change {
	taken, skips := o.Taken()
	return change{taken: taken, skips: skips}
}

// checkBackpressure returns ResourceExhausted if the sender must retry a raised event later.
func (in *instance) checkBackpressure(e *event) error {
	d := in.data
	opts := &in.engine.opts
	pressure := raised.Pressure{
		Execution: d.index.execution(d.rec.History), Unconsumed: &d.index.unconsumed, Waiting: d.raised,
		Free: opts.Workers.MaxPayload() - d.index.bytes, HoldsBack: d.holdsBack,
	}
	startsSuccessor := d.index.Ended != nil && !d.needsSuccessor()
	if startsSuccessor || pressure.Admits(e, opts.Clock.Now()) {
		return nil
	}
	return refuse(codes.ResourceExhausted, "the workflow instance %s is busy, and has %d bytes of events that it has not reacted to: try again later, or find out why it is slow, suspended or stalled",
		in.id, pressure.Bytes())
}

// errNeedsBacklog says that a turn must be repeated with the events that its results have overtaken.
var errNeedsBacklog = errors.New("the turn depends on the backlog")

// checkOvertaking returns no error if a turn whose results have overtaken a backlog may be committed. Any goroutine may call it.
func (e *Engine) checkOvertaking(ctx context.Context, o raised.Offer, t raised.Turn) (confirmed bool, _ error) {
	suffices, err := o.Suffices(t, e.replayOf(ctx, t.Request))
	if !suffices && err == nil {
		return false, errNeedsBacklog
	}
	if failures.PermanentFromWorker(err) {
		// No history could hold this backlog, and a stall would keep it from ever shrinking.
		return false, nil
	}
	return err == nil, err
}

// restoreOvertaken moves the events that earlier turns have overtaken from the inbox to their places in the history.
func (r *turnRunner) restoreOvertaken(o raised.Offer) error {
	r.abort()
	return r.committer.commit(change{Change: record.Change{Past: o.Restored(r.data.rec.History)}, taken: o.Overtaken()})
}

// findReceipts finds out which starting events a turn has consumed. Any goroutine may call it.
func (e *Engine) findReceipts(ctx context.Context, workflow string, t raised.Turn) ([]workflowhistory.Receipt, error) {
	t.ReadsAll = e.opts.ReadsAllEvents != nil && e.opts.ReadsAllEvents(workflow)
	t.RecordsWaits = e.recordsWaits()
	return t.Receipts(e.replayOf(ctx, t.Request))
}

// replayOf returns a function that has a worker run the execution of a request on other events.
func (e *Engine) replayOf(ctx context.Context, req *protos.WorkflowRequest) replay.Run {
	return func(past, events []*event) (*protos.WorkflowResponse, error) {
		return e.opts.Replay(ctx, &protos.WorkflowRequest{
			InstanceId: req.GetInstanceId(), ExecutionId: req.GetExecutionId(), PropagatedHistory: req.GetPropagatedHistory(), PastEvents: past, NewEvents: events,
		})
	}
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

// withReceipts returns the events of a turn as the history gets them.
func (t *turn) withReceipts(events []*event) []*event {
	if !t.hasStarting {
		return events
	}
	return slices.Concat([]*event{workflowhistory.WithReceipts(events[0], t.receipts)}, events[1:])
}

// notCarried returns the starting events that a turn discards by continuing as new.
func (t *turn) notCarried(carried []*event) []*event {
	if !t.hasStarting {
		return nil
	}
	history := slices.Concat(t.request.GetPastEvents(), t.withReceipts(t.request.GetNewEvents()))
	return raised.NotCarried(history, carried)
}
