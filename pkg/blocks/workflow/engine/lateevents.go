package engine

import (
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/owed"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/raised"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// This file handles the events that come too late for an instance's last turn. A failed instance saves them for a retry.

// savesLate reports whether the instance has failed, and may yet be retried.
func (d *mutableState) savesLate() bool {
	return d.phase() == owed.Failed && !d.rec.Damaged() && !d.terminating
}

// saveLate leaves the late events in the inbox if the transaction fails the instance.
func (tx *transaction) saveLate(d *mutableState, overflows bool) {
	if owed.PhaseOf(workflowhistory.ProgressOf(tx.History), record.Ticket{}) != owed.Failed || d.rec.Damaged() {
		return
	}
	var late []*event
	for _, l := range tx.late {
		if !tx.Reset || !isResult(l.event) {
			late = append(late, l.event)
		}
	}
	saved := raised.ForRetry(nil, late...)
	if overflows && len(saved) > 0 {
		saved = raised.Overflow(saved[0])
	}
	tx.Inbox = append(tx.Inbox, saved...)
}

// admitLate handles a signal for an instance that has ended. Its sender succeeds whether or not it is saved.
func (in *instance) admitLate(r *request, e *event) error {
	d := in.data
	if saved := raised.ForRetry(d.rec.Inbox, e); d.savesLate() && len(saved) > 0 {
		err := in.committer.commit(change{Change: record.Change{Inbox: saved}})
		if failures.PermanentFromStore(err) {
			err = in.committer.commit(change{Change: record.Change{Inbox: raised.Overflow(e)}})
		}
		if err != nil {
			return err
		}
	}
	in.committer.reportLate(r, e)
	return nil
}

// reportLate accounts for a late event. Only a raised one is a loss. r is nil if the sender has its response already.
func (c *committer) reportLate(r *request, e *event) {
	switch {
	case e.GetEventRaised() == nil:
	case r != nil && r.isDelivery:
		r.effect = AfterEnd
	default:
		name := e.GetEventRaised().GetName()
		log := c.engine.opts.Log.With("instance", c.id, "event", name)
		if c.data.savesLate() {
			log.Warn("event dropped unless its workflow instance is retried, because that has failed")
		} else {
			log.Warn("event dropped, because its workflow instance has ended")
		}
		c.engine.opts.Observer.EventDropped(c.data.start, name)
	}
}
