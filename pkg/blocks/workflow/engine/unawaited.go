package engine

import (
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/activity"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/owed"
)

// A completed instance goes on with the activities that it has not awaited. A termination or a purge by request drops those
// that no worker has. After retention, they go on without their history.

// terminateUnawaited drops the activities of a completed instance. The commit keeps the next owner from sending them again.
func (in *instance) terminateUnawaited() error {
	d := in.data
	if d.phase() != owed.Completed || len(in.engine.opts.Activities.Unfinished(in.id)) == 0 {
		return nil
	}
	for _, at := range d.owed().Pending(owed.Activity) {
		id := d.rec.History[at].GetEventId()
		d.planAttempt(id, d.attempts[id].End())
	}
	if err := in.committer.commit(change{}); err != nil {
		return err
	}
	in.outbox.stopActivities()
	return nil
}

// reportEndedPauses warns of the activities whose further attempts a completion gives up. It runs before the transaction is applied.
func (c *committer) reportEndedPauses(tx *transaction) {
	for id, next := range tx.paused {
		if before := c.data.attempts[id]; next.Over() && before.Paused() {
			c.warnOfLastAttempt(c.data.activityName(id), before.Error)
		}
	}
}

func (s *scope) warnOfLastAttempt(name, failure string) {
	s.engine.opts.Log.Warn("an activity has failed and gets no further attempt, because its workflow has completed; await it if it must succeed",
		"instance", s.id, "activity", name, "error", failure)
}

// endPurged says that the activities of all executions have lost their history.
func (o *outbox) endPurged(byRequest bool) {
	if queues, ok := o.engine.opts.Activities.(activityQueues); ok {
		queues.End(o.id, activity.Ending{Includes: func(string) bool { return true }, Purged: true, ByRequest: byRequest})
	}
}
