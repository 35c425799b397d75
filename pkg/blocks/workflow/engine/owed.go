package engine

import (
	"slices"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/owed"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/raised"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
)

// This file gives package owed the facts of an instance, and does what its table says.

func (d *mutableState) phase() owed.Phase { return owed.PhaseOf(d.index.Progress, d.rec.Ticket()) }

func (d *mutableState) owed() owed.Record {
	return owed.Record{History: d.rec.History, Steps: &d.index.steps, Attempts: d.attempts, Waiting: d.waiting}
}

// work returns what the instance has to finish. Without a record, only what it has sent is known.
func (in *instance) work() owed.Work {
	d, o := in.data, in.outbox
	sent := len(o.messages)+len(o.activities) > 0
	if !d.loaded() {
		return owed.Work{Sent: sent}
	}
	return owed.Work{Phase: d.phase(), HasHistory: d.index.Started != nil, Sent: sent, Turn: in.state().needsTurn(), Unpublished: len(o.unpublished()) > 0}
}

// workAfter returns what the instance has to finish after a transaction.
func (c *committer) workAfter(tx *transaction) owed.Work {
	d := c.data
	needsTurnNow := tx.needsTurn && !d.startsLater(tx.started, c.engine.opts.Clock)
	leavesEvents := tx.ended && slices.ContainsFunc(slices.Concat(tx.keptInbox, tx.Inbox), raised.IsPassedOn)
	joins := tx.owed.To.Duty(owed.Slot) == owed.Run && (tx.Ticket != d.rec.Ticket() || d.isJoining())
	return owed.Work{
		Phase: tx.owed.To, HasHistory: d.index.Started != nil, Turn: needsTurnNow || leavesEvents, Unpublished: tx.Unpublished != record.Unpublished{},
		Sent: joins || tx.owed.Sends(parentOf(tx.started) != nil, tx.Ticket.HasQueue()) || c.outboxOutlasts(tx),
	}
}

// resend sends all that the record owes, because it is unknown what has been sent.
func (o *outbox) resend() {
	o.endEarlierActivities()
	o.sendOwed(owed.Change{From: owed.Unknown, To: o.data.phase()})
	o.sendJoin()
}

// resendUnconfirmed sends the messages again whose effects a failover of the store may have lost. The write that has failed
// is more often a plain outage, so it repeats only those that their receivers always recognize.
func (o *outbox) resendUnconfirmed() {
	o.sendOwed(owed.Change{From: owed.Unknown, To: o.data.phase(), OnlyChildren: true})
	o.sendJoin()
}

// sendOwed starts and stops work after a commit, or for a recovery.
func (o *outbox) sendOwed(c owed.Change) {
	d := o.data
	activities := c.To.Duty(owed.Activity)
	stops := activities == owed.Await || activities == owed.Drop
	if c.Ends() && activities == owed.Once && c.From != owed.Running {
		o.endActivities() // Otherwise the held activities would start before the failure drops them.
	}
	if queues, ok := o.engine.opts.Activities.(activityQueues); ok && !stops {
		queues.SetSuspended(o.id, activities == owed.Hold)
	}
	for _, s := range d.owed().ToSend(c) {
		step := d.rec.History[s.At]
		if _, isAttempt := c.Attempts[step.GetEventId()]; isAttempt {
			delete(o.activities, o.keyOf(step, workRunActivity))
			o.engine.opts.Observer.ActivityRetried(step.GetTaskScheduled().GetName())
		}
		o.send(s.At, s.Recovered)
	}
	if stops && c.From != c.To {
		o.stopActivities()
	} else if c.Ends() {
		o.endActivities()
	}
	if c.NewDuty(owed.Slot) == owed.Drop {
		o.sendLeaves()
	}
	if c.NewDuty(owed.Result) == owed.Run {
		o.reportToParent()
	}
	if c.NewDuty(owed.Child) == owed.Drop && d.index.Terminated.GetRecurse() {
		o.terminateChildren(d.index.Terminated, o.cancelStarts(c.From == owed.Unknown))
	}
	o.sendLifecycle()
}
