package engine

import (
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

// This file has the turns that need no worker.

// suspend keeps the waiting events of a suspended instance from the workers, and moves the suspension into the history.
// Before the first turn, that stays in the inbox too: workers take the first event of a history for the start.
//
// Workers differ in what they make of a suspension. So from its arrival on, the instance has no turn, and all other
// events wait in the inbox. The resumption goes to a worker together with these.
func (r *turnRunner) suspend() error {
	r.abort()
	d := r.data
	if !d.hasSuspendOrResume || d.index.Started == nil {
		return nil
	}
	waiting := d.waiting()
	c := change{taken: len(waiting)}
	if d.index.Suspension == nil {
		at := slices.IndexFunc(waiting, func(e *event) bool { return e.GetExecutionSuspended() != nil })
		c.Change = record.Change{History: []*event{turnStartedEvent(r.engine.opts.Clock.Now()), waiting[at]}}
	}
	c.Inbox = slices.DeleteFunc(waiting, isSuspendOrResume)
	return r.committer.commit(c)
}

// terminate ends the instance. It asks no worker, so it also ends one whose code hangs.
func (r *turnRunner) terminate() error {
	r.abort()
	d, now := r.data, r.engine.opts.Clock.Now()
	waiting := d.waiting()
	events := d.index.newEvents(waiting)
	events = events[:slices.IndexFunc(events, func(e *event) bool { return e.GetExecutionTerminated() != nil })+1]
	how := events[len(events)-1].GetExecutionTerminated()
	end := completedEvent(d.index.steps.NextID(), terminated, how.GetInput(), nil, now)
	c := change{Change: record.Change{History: slices.Concat([]*event{turnStartedEvent(now)}, events, []*event{end})}, taken: len(waiting)}
	err := r.committer.commit(c)
	if !permanent.FromStore(err) || len(d.unsaved) > 0 {
		return err
	}
	// The inbox has a payload that the store no longer takes.
	stop := eventAt(now)
	stop.EventType = &protos.HistoryEvent_ExecutionTerminated{ExecutionTerminated: &protos.ExecutionTerminatedEvent{Recurse: how.GetRecurse()}}
	c.History = []*event{turnStartedEvent(now)}
	if d.index.Started == nil {
		start := proto.CloneOf(d.start)
		start.GetExecutionStarted().Input = nil
		c.History = append(c.History, start)
	}
	c.History = append(c.History, stop, completedEvent(d.index.steps.NextID(), terminated, nil, nil, now))
	return r.committer.commit(c)
}

// fail ends the instance with a failure of the engine's own. Its waiting events are lost, except for its start.
func (r *turnRunner) fail(failure *protos.TaskFailureDetails) error {
	r.engine.opts.Log.Error("a workflow instance has failed", "instance", r.id, "error", failure.GetErrorMessage())
	r.abort()
	d, now := r.data, r.engine.opts.Clock.Now()
	var events []*event
	if d.index.Started == nil && d.start != nil {
		events = append(events, turnStartedEvent(now), d.start)
	}
	return r.committer.commit(change{Change: record.Change{History: append(events, completedEvent(d.index.steps.NextID(), failed, nil, failure, now))}})
}
