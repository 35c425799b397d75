package engine

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lanes"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/runqueue"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/resource/workflowkey"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// QueueType returns the actor type whose ids are the queues of an app's maxRunning and ordering keys.
func QueueType(namespace, appID string) string {
	return reservedactor.Type(namespace, appID, reservedactor.Queue)
}

// Queues returns the queues in which instances wait for their first turn.
func (e *Engine) Queues() *runqueue.Queues { return e.queues }

// serveQueue serves a call of QueueType.
func (e *Engine) serveQueue(ctx context.Context, c *host.Call) (*app.Response, error) {
	if c.Caller.AppID != e.opts.AppID {
		return nil, fmt.Errorf("%w: only replicas of %s may call the queues of its workflows", host.ErrDenied, e.opts.AppID)
	}
	return e.queues.Serve(ctx, c)
}

// membership is an instance in one queue.
type membership struct {
	queue  runqueue.Name
	member lanes.Member
}

func (m membership) key(kind workKind) workKey {
	return workKey{execution: fmt.Sprint(m.member.Ticket), id: int32(m.queue.Gate), kind: kind}
}

// membershipsOf returns the queues that an instance has reached. A damaged record may lack the start event that names
// them. Their reviews then notice the end of the instance.
func membershipsOf(rec *record.Instance, start *event) (all []membership) {
	t := rec.Ticket()
	if t.Ordered && start != nil {
		// All instances share one lane, because keys that took turns would change the order.
		all = append(all, membership{runqueue.NameOf(record.OrderingGate, start), lanes.Member{ID: rec.ID, Ticket: t.ID}})
	}
	if t.Limited && start != nil {
		all = append(all, membership{runqueue.NameOf(record.LimitGate, start), lanes.Member{ID: rec.ID, Ticket: t.ID, Key: workflowkey.Of(start)}})
	}
	return all
}

// sendJoin adds the instance to the queue that it awaits, if any.
func (o *outbox) sendJoin() {
	for _, m := range membershipsOf(o.data.rec, o.data.start) {
		if m.queue.Gate != o.data.ticket().Awaits {
			continue
		}
		o.sendMessage(m.key(workJoin), nil, func(ctx context.Context) error {
			hasSlot, err := o.engine.queues.Join(ctx, m.queue, m.member)
			if err == nil {
				o.mailbox.post(func() { o.data.noteQueue(m.member.Ticket, m.queue.Gate, hasSlot) })
			}
			return err
		})
	}
}

// sendHolds makes the queues that the instance has passed count it, in case the store has lost their rows.
func (o *outbox) sendHolds() {
	for _, m := range membershipsOf(o.data.rec, o.data.start) {
		if m.queue.Gate != o.data.ticket().Awaits {
			o.sendMessage(m.key(workJoin), nil, func(ctx context.Context) error { return o.engine.queues.Hold(ctx, m.queue, m.member) })
		}
	}
}

// sendLeaves removes an instance that has ended from its queues.
func (o *outbox) sendLeaves() {
	for _, m := range membershipsOf(o.data.rec, o.data.start) {
		o.sendMessage(m.key(workLeave), o.messages[m.key(workJoin)], func(ctx context.Context) error { return o.engine.queues.Leave(ctx, m.queue, m.member) })
	}
}

// purgeRecord deletes a record, and removes the instance from the queues that it may not have left.
func (e *Engine) purgeRecord(ctx context.Context, rec *record.Instance, start *event, hasOwner bool) error {
	var memberships []membership
	if s := rec.Summary(); s.Working || !hasEnded(s.Status) {
		memberships = membershipsOf(rec, start)
	}
	if err := e.opts.Records.Purge(ctx, rec); err != nil {
		return err
	}
	for _, m := range memberships {
		e.queues.Purged(ctx, m.queue, m.member, hasOwner)
	}
	return nil
}

// admit implements runqueue.Options.Admit.
func (e *Engine) admit(ctx context.Context, gate record.Gate, m lanes.Member) (bool, error) {
	method := methodAdmitLimited
	if gate == record.OrderingGate {
		method = methodAdmitOrdered
	}
	var needsSlot wrapperspb.BoolValue
	err := e.call(ctx, address{id: m.ID}, method, wrapperspb.UInt64(m.Ticket), &needsSlot)
	return needsSlot.GetValue(), err
}

// serveAdmit serves methodAdmitOrdered and methodAdmitLimited. It returns once the stored ticket is past the gate.
func (e *Engine) serveAdmit(ctx context.Context, id, method string, ticket uint64) (proto.Message, error) {
	gate := record.LimitGate
	if method == methodAdmitOrdered {
		gate = record.OrderingGate
	}
	needsSlot := new(wrapperspb.BoolValue)
	return needsSlot, e.submit(ctx, id, &request{do: func(in *instance) error {
		d := in.data
		awaited := d.noteQueue(ticket, gate, true)
		if awaited {
			return errParked
		}
		// An instance that ends with its first turn is about to leave by itself.
		hasLeft := d.index.Ended != nil && !d.working()
		needsSlot.Value = d.ticket().ID == ticket && d.ticket().Reached(gate) && !hasLeft
		return nil
	}})
}
