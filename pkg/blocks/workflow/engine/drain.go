package engine

import (
	"slices"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/owed"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
)

// Nothing can interrupt an activity that a worker has. So a terminated instance with a slot in a queue "drains": its
// ticket awaits record.ActivitiesGate until those activities have ended or timed out, and only then it leaves its queues.

// drainPatience is how long a purge, or a start with the same ID, waits for a drain before it is refused.
const drainPatience = 2 * time.Second

// drainState says how far a drain has come since the record was loaded. It only grows.
type drainState uint8

const (
	drainNotBegun drainState = iota
	drainBegun
	drainSlow
	drainDone
)

func (d *mutableState) isDraining() bool { return d.rec.Ticket().Awaits == record.ActivitiesGate }

// noteDrain takes the progress of a ticket's drain.
func (d *mutableState) noteDrain(ticket record.Ticket, state drainState) {
	if d.loaded() && d.rec.Ticket() == ticket {
		d.gate.drain = max(d.gate.drain, state)
	}
}

// mustDrain reports whether a transaction terminates an instance that has a slot and an open activity.
func mustDrain(d *mutableState, tx *transaction) bool {
	hasSlot := d.ticket().HasQueue() && d.ticket().Awaits == record.NoGate
	if !hasSlot || !d.terminating || tx.end() == nil {
		return false
	}
	return slices.ContainsFunc(d.index.steps.Open(), func(i int) bool { return d.rec.History[i].GetTaskScheduled() != nil })
}

// drain waits for the activities in the background, or frees the slots if they have ended.
func (in *instance) drain() error {
	d := in.data
	ticket := d.ticket()
	if d.gate.drain == drainNotBegun {
		d.noteDrain(ticket, drainBegun)
		note := func(state drainState) {
			in.mailbox.post(func() {
				in.mustReload = in.mustReload || state == drainDone && !d.loaded()
				d.noteDrain(ticket, state)
			})
		}
		slow := time.AfterFunc(drainPatience, func() { note(drainSlow) })
		in.outbox.awaitActivities(func() {
			slow.Stop()
			note(drainDone)
		})
	}
	if d.gate.drain != drainDone {
		return nil
	}
	return in.committer.commit(change{Change: record.Change{Ticket: withoutGate(ticket)}})
}

// awaitDrain returns nil unless the deletion of the record would free slots too early.
func (in *instance) awaitDrain() error {
	d := in.data
	switch {
	case !d.isDraining():
		return nil
	case d.gate.drain != drainSlow && d.checkVerified(in.engine.opts.Signer) == nil:
		return errParked
	}
	return refuse(codes.Aborted, "the workflow instance %s is terminated, but keeps its slot until its running activities have ended: "+
		"try again later, or free the slot with `dapr workflow purge %s --force`", in.id, in.id)
}

// stopActivities keeps the activities of a terminated instance from starting. Without a drain, it also gives up those
// that run.
func (o *outbox) stopActivities() {
	if queues, ok := o.engine.opts.Activities.(activityQueues); ok && o.data.isDraining() {
		queues.SetSuspended(o.id, true)
		return
	}
	o.engine.opts.Activities.Cancel(o.id)
	clear(o.activities)
}

// awaitActivities calls done once no replica runs an activity of a draining instance. The activities of a former owner
// are sent as suspended, which finds their runs and begins none.
func (o *outbox) awaitActivities(done func()) {
	queues, ok := o.engine.opts.Activities.(activityQueues)
	if !ok {
		done()
		return
	}
	for _, i := range o.data.owed().Pending(owed.Activity) {
		o.send(i, true)
	}
	queues.Drain(o.id, done)
}
