package engine

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/recovery"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// committer makes all writes of an instance: with commit, flush, flushEach and purge. After an error of one of them
// that is not permanent, the record in memory may be stale, and the caller must unload it.
type committer struct {
	*scope
	outbox *outbox
	data   *mutableState

	// lastAlarms are the alarms before and after the last commit, until its outcome is known.
	lastAlarms [2]record.Alarm
	// retryDelays grow with each failure since the last commit.
	retryDelays backoff.Doubling
}

// commit is the only function that writes the instance's record. It first creates the reminders that the new record depends on.
// After the write, it sends what the new events ask for, and acknowledges the requests whose events are stored.
func (c *committer) commit(next change) error {
	d := c.data
	tx := plan(d, next)
	if err := sign(c.engine.opts.Signer, d, &tx); err != nil {
		return err
	}
	if tx.Reset {
		if err := c.outbox.beforeDeletion(); err != nil {
			return err
		}
	}
	tx.Unpublished = c.unpublishedAfter(&tx)
	tx.HeldSince = c.heldSince(&tx)
	reusesID := tx.Reset && d.index.Ended != nil
	if !d.rec.Exists() || reusesID {
		defer c.checkFirstCommit(time.Now())
	}
	if err := c.write(&tx); err != nil {
		return err
	}
	c.deleteUnusedAlarms()
	c.afterCommit(&tx)
	return nil
}

// checkFirstCommit runs after the commit that creates an instance, whatever its outcome. During a slow commit, the
// reminders may have fired at another owner, which has found no instance and has deleted them.
func (c *committer) checkFirstCommit(began time.Time) {
	if time.Since(began) > recovery.Interval {
		c.guard.Distrust()
		c.guard.ReconcileLater()
	}
}

// write creates the reminders of a transaction, and then writes it. If the write fails, they fire and are ignored.
func (c *committer) write(tx *transaction) error {
	// The time runs from before the check of the recovery reminder, so that a sidecar that is paused after it does not write late.
	// A move of the instance does not cancel the write, because its outcome would be unknown.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), recovery.CommitTimeout)
	defer cancel()
	tx.Working = c.workAfter(tx).Unfinished()
	if tx.Working {
		if err := c.guard.Protect(c.data.working()); err != nil {
			return err
		}
	}
	if err := c.planExpiry(tx); err != nil {
		return err
	}
	if err := cmp.Or(c.createAlarm(tx), c.ctx.Err()); err != nil {
		c.deleteUnusedAlarms()
		return err
	}
	err := c.engine.opts.Records.Commit(ctx, c.data.rec, tx.Change)
	mayBeWritten := err != nil && !failures.PermanentFromStore(err)
	if mayBeWritten && tx.Reset {
		for _, r := range tx.acknowledged {
			r.usedBy = tx.started
		}
	}
	if mayBeWritten && !errors.Is(err, record.ErrConflict) {
		c.guard.WriteFailed()
	}
	c.engine.retention.AfterCommit(c.engine.ctx, tx.expiryReminder)
	return err
}

// afterCommit brings the state in memory up to date with a transaction, sends its work, and acknowledges its requests.
func (c *committer) afterCommit(tx *transaction) {
	d := c.data
	c.retryDelays.Reset()
	c.outbox.resetCheckpoint()
	c.reportEndedPauses(tx)
	d.applyCommit(tx)
	for _, r := range tx.acknowledged {
		r.status = d.status()
		if kind, id, _ := dedup.Of(r.event); kind == dedup.KindTask {
			c.outbox.forgetActivity(r.execution, id)
		}
	}
	for _, l := range tx.late {
		c.reportLate(l.request, l.event)
	}
	c.outbox.forgetPaused(tx.paused)
	c.reportPassed(tx)
	if c.ctx.Err() == nil {
		c.noteEvents(tx.owed.Events)
		c.outbox.sendOwed(tx.owed)
	} else {
		// The instance has moved during the write, and its next owner may not have read that.
		c.guard.ReconcileLater()
	}
	for _, r := range tx.acknowledged {
		r.result <- nil
	}
}

// flush writes the unsaved events to the inbox.
func (c *committer) flush() error { return c.commit(change{saveRest: true}) }

// planExpiry gives a transaction that ends the instance its time of expiry, and makes sure that a reminder fires by then.
func (c *committer) planExpiry(tx *transaction) (err error) {
	end := tx.end()
	if end == nil {
		return nil
	}
	tx.Expires = c.engine.retention.Expiry(end, c.data.index.deliveries.leastRetention(tx.History))
	if !tx.Expires.IsZero() {
		tx.expiryReminder, err = c.engine.retention.Schedule(c.ctx, c.id, executionOf(tx.started), tx.Expires)
	}
	return err
}

// outboxOutlasts reports whether something that has been sent still has no response after a transaction.
func (c *committer) outboxOutlasts(tx *transaction) bool {
	settled := make(map[workKey]bool)
	for id := range tx.paused {
		if key := (workKey{executionOf(tx.started), id, workRunActivity}); c.outbox.activities[key] {
			settled[key] = true
		}
	}
	for _, r := range tx.acknowledged {
		if kind, id, _ := dedup.Of(r.event); kind == dedup.KindTask && c.outbox.activities[workKey{r.execution, id, workRunActivity}] {
			settled[workKey{r.execution, id, workRunActivity}] = true
		}
	}
	return len(c.outbox.messages) > 0 || len(c.outbox.activities) > len(settled)
}

// noteEvents tells the observer of committed events, and gives up the work that they make obsolete.
func (c *committer) noteEvents(events []*event) {
	observer := c.engine.opts.Observer
	for _, e := range events {
		if kind, id, _ := dedup.Of(e); kind == dedup.KindChild {
			// A child that has a result must not be created again.
			c.outbox.cancel(workKey{executionOf(c.data.start), id, workCreateChild})
		}
		if e.GetExecutionStarted() != nil {
			c.outbox.endEarlierActivities()
			observer.Began(e, events[0].GetTimestamp().AsTime())
		}
		if end := e.GetExecutionCompleted(); end != nil {
			observer.Ended(c.data.start, end.GetWorkflowStatus(), end.GetFailureDetails(), e.GetTimestamp().AsTime())
		}
	}
}

// purge deletes the instance, and gives up all its work. The caller has aborted the turn. byRequest is false for retention.
func (c *committer) purge(byRequest bool) error {
	d := c.data
	if err := c.outbox.beforeDeletion(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), recovery.CommitTimeout)
	defer cancel()
	if err := c.engine.purgeRecord(ctx, d.rec, d.start, true); err != nil {
		return err
	}
	for _, r := range d.unsaved {
		r.result <- nil
	}
	c.outbox.reset()
	c.outbox.endPurged(byRequest)
	d.applyCommit(&transaction{Change: record.Change{Reset: true}, past: newHistoryIndex(nil)})
	c.guard.Distrust()
	c.engine.deleteAllReminders(c.ctx, c.id)
	return nil
}

// nextRetry counts a failure, and returns the time for the next attempt.
func (c *committer) nextRetry() time.Time { return time.Now().Add(c.retryDelays.Next()) }
