package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lifecycle"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/signing"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/resource/workflowkey"
)

// The commit that starts, stalls or ends an instance notes in the record that this event is unpublished. The outbox then
// derives the event from the record, and gives it to the broker, or else to the scheduler as a delayed event. A later
// commit removes the note. If both refuse the event, it stays in the record until a resync sends it again.

// flushTimeout limits how long a write that deletes a history waits for its lifecycle events to leave.
const flushTimeout = 15 * time.Second

var errUnpublished = errors.New("neither the broker nor the scheduler takes a lifecycle event of the workflow instance")

// lifecycleTypeOf returns the type of the lifecycle event for a stall or an end, and "" for any other event.
func lifecycleTypeOf(e *event) string {
	end := e.GetExecutionCompleted()
	switch {
	case e.GetExecutionStalled() != nil:
		return workflowapi.LifecycleStalled
	case end == nil:
		return ""
	case end.GetWorkflowStatus() == failed:
		return workflowapi.LifecycleFailed
	case end.GetWorkflowStatus() == terminated:
		return workflowapi.LifecycleTerminated
	}
	return workflowapi.LifecycleCompleted
}

// hasBegun reports whether an instance counts as started. One with a start time or a queue does not before its first turn.
func hasBegun(start *event, ticket record.Ticket, hadTurn bool) bool {
	return hadTurn && !ticket.Queued() || !ticket.HasQueue() && start.GetExecutionStarted().GetScheduledStartTimestamp() == nil
}

// unpublishedAfter returns the lifecycle events that are unpublished after a transaction.
func (c *committer) unpublishedAfter(tx *transaction) (u record.Unpublished) {
	d := c.data
	publisher := c.engine.opts.Lifecycle
	if !publisher.On() {
		return u
	}
	if !tx.Reset && len(c.outbox.unpublished()) > 0 {
		u = d.rec.Unpublished()
	}
	name := nameOf(tx.started)
	length := len(tx.History)
	if !tx.Reset {
		length += len(d.rec.History)
	}
	creates := !d.rec.Exists() || tx.Reset && d.index.Ended != nil
	// The history can be empty after continue-as-new.
	hadTurn := len(d.rec.History) > 0 || !d.rec.Summary().FirstCreated.IsZero()
	hasTurn := length > 0 || tx.Reset && !creates
	hadBegun := !creates && (d.index.retries > 0 || hasBegun(d.start, d.ticket(), hadTurn))
	endsInQueue := d.ticket().Queued() && tx.ended
	if !hadBegun && !endsInQueue && hasBegun(tx.started, tx.Ticket, hasTurn) && publisher.Wants(workflowapi.LifecycleStarted, name) {
		u.Start = true
	}
	// A commit adds at most one stall or end, apart from the earlier stalls that a rerun copies.
	p := workflowhistory.ProgressOf(tx.History)
	for _, e := range []*event{p.Stall, p.Ended} {
		if e != nil && (u.Last > 0 || publisher.Wants(lifecycleTypeOf(e), name)) {
			u.Last++
		}
	}
	return u
}

// unpublishedOf returns the lifecycle events that a record notes as unpublished, the oldest first.
func (e *Engine) unpublishedOf(rec *record.Instance) (events []lifecycle.Event) {
	u := rec.Unpublished()
	if u == (record.Unpublished{}) || !e.opts.Lifecycle.On() {
		return nil
	}
	start := firstStart(rec.History, rec.Inbox)
	for i, cause := range slices.Backward(rec.History) {
		if len(events) == u.Last {
			break
		}
		if eventType := lifecycleTypeOf(cause); eventType != "" {
			events = append(events, e.lifecycleEvent(rec, eventType, start, cause, i))
		}
	}
	if u.Start {
		events = append(events, e.lifecycleEvent(rec, workflowapi.LifecycleStarted, start, start, -1))
	}
	slices.Reverse(events)
	return events
}

// lifecycleEvent returns the event for a cause, which has an index in the history unless it is the start.
func (e *Engine) lifecycleEvent(rec *record.Instance, eventType string, start, cause *event, index int) lifecycle.Event {
	started := start.GetExecutionStarted()
	end := cause.GetExecutionCompleted()
	stall := cause.GetExecutionStalled()
	trace := e.opts.Observer.TraceContext(start)
	at := cause.GetTimestamp().AsTime()
	if due := cause.GetExecutionStarted().GetScheduledStartTimestamp(); due != nil && due.AsTime().After(at) {
		at = due.AsTime()
	}
	// The caller of a start can choose the execution's id, so the time is part of the name too.
	name := fmt.Sprintf("%s %q %q %d %d", e.workflowType, rec.ID, executionOf(start), index, at.UnixNano())
	// A rerun has copied its first turn, which is therefore older than its start.
	if cause == start && rec.Ticket().HasQueue() && rec.FirstTurn().GetTimestamp().AsTime().After(at) {
		at = rec.FirstTurn().GetTimestamp().AsTime()
	}
	out := lifecycle.Event{
		ID: uuid.NewSHA1(uuid.NameSpaceURL, []byte(name)).String(), Type: eventType, Time: at,
		TraceParent: trace.GetTraceParent(), TraceState: trace.GetTraceState().GetValue(),
		Data: lifecycle.Data{
			AppID: e.opts.AppID, InstanceID: rec.ID, WorkflowName: started.GetName(), ExecutionID: executionOf(start), Key: workflowkey.Of(start),
			ParentAppID: parentOf(start).GetAppID(), ParentInstanceID: parentOf(start).GetWorkflowInstance().GetInstanceId(),
			ErrorType: cmp.Or(end.GetFailureDetails(), workflowhistory.FailureOf(stall)).GetErrorType(), Reason: workflowhistory.StallReason(stall),
		},
	}
	if signing.Condemned(rec.History) {
		return out
	}
	out.Payloads.Input = lifecycle.Payload(started.GetInput().GetValue())
	out.Payloads.Message = stall.GetDescription()
	if end != nil {
		out.Payloads.Output = lifecycle.Payload(end.GetResult().GetValue())
		out.Payloads.CustomStatus = lifecycle.Payload(rec.CustomStatus.GetValue())
		out.Payloads.Message = end.GetFailureDetails().GetErrorMessage()
	}
	return out
}

func (o *outbox) lastPublished() string {
	id, _ := o.published.Load().(string)
	return id
}

// unpublished returns the lifecycle events of the record that this sidecar has not passed on, the oldest first.
func (o *outbox) unpublished() []lifecycle.Event {
	return o.dropPublished(o.engine.unpublishedOf(o.data.rec))
}

func (o *outbox) dropPublished(events []lifecycle.Event) []lifecycle.Event {
	return events[1+slices.IndexFunc(events, func(e lifecycle.Event) bool { return e.ID == o.lastPublished() }):]
}

// sendLifecycle tries once to send the unpublished lifecycle events in their order, and reports whether there are any.
func (o *outbox) sendLifecycle() bool {
	events := o.unpublished()
	if len(events) == 0 {
		return false
	}
	key := workKey{execution: events[len(events)-1].ID, kind: workPublish}
	o.sendMessage(key, o.publishing, func(ctx context.Context) error {
		for _, e := range o.dropPublished(events) {
			err := o.engine.opts.Lifecycle.Publish(ctx, e)
			o.report(publishWork, err)
			if err != nil {
				return nil //nolint:nilerr // a resync tries again, so that the instance can leave the memory
			}
			o.published.Store(e.ID)
		}
		return nil
	})
	o.publishing = o.messages[key]
	return true
}

// flushLifecycle waits until the lifecycle events have left. Call it before a write that deletes the history.
func (o *outbox) flushLifecycle() error {
	if !o.sendLifecycle() {
		return nil
	}
	select {
	case <-o.publishing.done:
	case <-time.After(flushTimeout):
	}
	if len(o.unpublished()) == 0 {
		return nil
	}
	return cmp.Or(o.ctx.Err(), o.engine.opts.Lifecycle.Err(), errUnpublished)
}
