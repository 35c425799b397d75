package engine

import (
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
)

// This file has the turns that need no worker.

// suspend moves a waiting suspension into the history, and all other waiting events into the inbox. Before the first
// turn, the suspension stays in the inbox too, because workers expect a history to begin with the start.
//
// The SDKs differ in how they handle a suspension. So a suspended instance has no turns, and a worker gets the
// resumption together with the events that have arrived in the meantime.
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
	d := r.data
	now := r.engine.opts.Clock.Now()
	waiting := d.waiting()
	events := d.index.newEvents(waiting)
	last := slices.IndexFunc(events, func(e *event) bool { return e.GetExecutionTerminated() != nil })
	termination := events[last].GetExecutionTerminated()
	end := completedEvent(d.index.steps.NextID(), terminated, termination.GetInput(), nil, now)
	c := change{taken: len(waiting)}
	c.History = slices.Concat([]*event{turnStartedEvent(now)}, events[:last+1], []*event{end})
	err := r.committer.commit(c)
	if !failures.PermanentFromStore(err) || len(d.unsaved) > 0 {
		return err
	}
	// The store refuses a payload that is in the inbox already. The termination must succeed anyway, so it is
	// committed without any payloads.
	c.History = bareTermination(d, termination.GetRecurse(), now)
	return r.committer.commit(c)
}

// bareTermination returns the fewest events that terminate an instance. They have no inputs and no output.
func bareTermination(d *mutableState, recurse bool, now time.Time) []*event {
	events := []*event{turnStartedEvent(now)}
	if d.index.Started == nil {
		start := proto.CloneOf(d.start)
		start.GetExecutionStarted().Input = nil
		events = append(events, start)
	}
	stop := eventAt(now)
	stop.EventType = &protos.HistoryEvent_ExecutionTerminated{ExecutionTerminated: &protos.ExecutionTerminatedEvent{Recurse: recurse}}
	return append(events, stop, completedEvent(d.index.steps.NextID(), terminated, nil, nil, now))
}

// fail ends the instance with a failure of the engine's own. Of its waiting events, the history gets only its start.
func (r *turnRunner) fail(failure *protos.TaskFailureDetails) error {
	r.engine.opts.Log.Error("a workflow instance has failed", "instance", r.id, "error", failure.GetErrorMessage())
	r.abort()
	d := r.data
	now := r.engine.opts.Clock.Now()
	var events []*event
	if d.index.Started == nil && d.start != nil {
		events = append(events, turnStartedEvent(now), d.start)
	}
	events = append(events, completedEvent(d.index.steps.NextID(), failed, nil, failure, now))
	if err := r.committer.commit(change{Change: record.Change{History: events}}); !failures.PermanentFromStore(err) {
		return err
	}
	return r.committer.commit(change{Change: record.Change{History: events}, overflows: true})
}
