package engine

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/runtime/state"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

// This file has the passes of the reconciler, which compare the store with what runs, and repair what differs.

const (
	// auditEvery is the usual time between two audits. After one that has read many instances, the next waits for
	// auditPausePerRead for each of them.
	auditEvery        = 10 * time.Minute
	auditPausePerRead = time.Second
	// doubtSpeedup is how much more frequent audits are while writes fail.
	doubtSpeedup = 5
	// auditSample is after how many future reminders in a row, which all exist, an audit assumes that the later ones do too.
	auditSample = 32
)

// Reconcile compares the instances of this sidecar with the store and the scheduler, and repairs those that a restored
// backup has left standing. It returns at once. Call it when the sidecar has gained instances; from then on, it
// repeats by itself.
func (e *Engine) Reconcile() {
	r := e.reconciler
	r.request(func() { r.auditing = true })
}

// doubt is for a write that has failed, but may still reach the store. The sidecar keeps its recovery reminder, and so
// its app keeps a replica, until an audit has begun after all such writes are over.
func (r *reconciler) doubt() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.doubtedAt.IsZero() {
		r.planAudit(commitTimeout)
	}
	r.doubtedAt = time.Now()
	r.start()
}

// adopt repairs all working instances of the app, because a sidecar that may have had any of them is gone.
func (r *reconciler) adopt(ctx context.Context) error {
	_, err := r.repairWorking(ctx, r.engine.opts.Records.Agenda(), func(string) bool { return true })
	if allowsNoPass(err) {
		// On such a store, each working instance has a recovery reminder of its own.
		err = nil
	}
	if r.adoptFailures.needsWarning(ctx, err) {
		r.engine.opts.Log.Warn("the workflow instances of a sidecar that is gone cannot be read from the state store, and stand still until they can", "error", err)
	}
	return err
}

// allowsNoPass reports whether the error of a pass is that of a store in which no pass can find instances.
func allowsNoPass(err error) bool {
	return errors.Is(err, state.ErrCannotList) || errors.Is(err, state.ErrNoActorStore)
}

// repairWorking repairs the chosen working instances whose work is not sent from here, and counts them.
func (r *reconciler) repairWorking(ctx context.Context, agenda *record.Agenda, chosen func(id string) bool) (n int, err error) {
	var calls errgroup.Group
	calls.SetLimit(maxRecovering)
	wanted := func(id string) bool { return chosen(id) && !r.get(id).armed }
	err = agenda.Walk(ctx, record.ListWorking, wanted, func(s record.Summary) bool {
		n++
		r.startRepair(ctx, &calls, s.ID, repairWork)
		return true
	})
	_ = calls.Wait() // No call returns an error.
	return n, err
}

// audit repairs the instances of this sidecar that have work which nobody does, or lack a reminder. It plans the next audit.
func (r *reconciler) audit(ctx context.Context) {
	e := r.engine
	began := time.Now()
	agenda := e.opts.Records.Agenda()
	working, err := r.repairWorking(ctx, agenda, e.owns)
	if working > 0 {
		e.opts.Log.Info("workflow instances have unfinished work in the state store, which this sidecar takes over", "instances", working)
	}
	if err == nil {
		err = errors.Join(r.queueWithoutReminder(ctx, agenda, record.ListAlarms), r.auditRetention(ctx, agenda))
	}
	pause := backoff.Jitter(max(auditEvery, time.Duration(agenda.Reads)*auditPausePerRead))
	if allowsNoPass(err) {
		err = nil
	}
	if r.auditFailures.needsWarning(ctx, err) {
		e.opts.Log.Warn("workflow instances cannot be compared with the state store, so those of a restored backup may stand still", "error", err)
	}
	failed := err != nil
	if failed {
		pause = r.auditDelays.Next()
	} else {
		r.auditDelays.Reset()
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case failed:
	case began.Sub(r.doubtedAt) >= commitTimeout:
		r.doubtedAt = time.Time{}
	default:
		pause /= doubtSpeedup
	}
	r.planAudit(pause)
}

// planAudit replaces the time of the next audit. Once the engine is closed, there is none. The caller holds mu.
func (r *reconciler) planAudit(after time.Duration) {
	if r.nextAudit != nil {
		r.nextAudit.Stop()
	}
	if r.engine.ctx.Err() == nil {
		r.nextAudit = time.AfterFunc(after, r.engine.Reconcile)
	}
}

// auditRetention makes sure that a reminder purges the instance that expires first.
func (r *reconciler) auditRetention(ctx context.Context, agenda *record.Agenda) error {
	e := r.engine
	if !e.usesIndex() {
		return r.queueWithoutReminder(ctx, agenda, record.ListExpiring)
	}
	var first time.Time
	err := agenda.Walk(ctx, record.ListExpiring, e.owns, func(s record.Summary) bool {
		first = s.Expires
		return false
	})
	if err != nil || first.IsZero() {
		return err
	}
	_, err = e.ensureExpiryBetween(ctx, time.Time{}, first)
	return err
}

// queueWithoutReminder queues this sidecar's members of ListAlarms or ListExpiring whose reminders the scheduler lacks.
// It checks all that are overdue, and the later ones as long as it keeps finding some.
func (r *reconciler) queueWithoutReminder(ctx context.Context, agenda *record.Agenda, list record.DueList) error {
	e := r.engine
	var checkErr error
	intact, lost := 0, 0
	err := agenda.Walk(ctx, list, e.owns, func(s record.Summary) bool {
		var due time.Time
		var missing bool
		due, missing, checkErr = e.lacksReminder(ctx, s)
		switch {
		case missing:
			intact = 0
			lost++
			r.enqueue(s.ID, repairAll)
		case due.After(e.opts.Clock.Now()):
			intact++
		}
		return checkErr == nil && intact < auditSample
	})
	if lost > 0 {
		e.opts.Log.Warn("the scheduler lacks the reminders of some workflow instances, as after a restore, so they are created again", "instances", lost)
	}
	return errors.Join(err, checkErr)
}

// lacksReminder reports whether the scheduler lacks the alarm of an instance, or else the reminder of its retention.
func (e *Engine) lacksReminder(ctx context.Context, s record.Summary) (due time.Time, missing bool, _ error) {
	actorType, name, due := e.workflowType, alarmName(s.Alarm), s.Alarm.Due
	if s.Alarm.IsZero() {
		actorType, name, due = e.retentionType, retentionName, s.Expires
	}
	names, err := e.reminderNames(ctx, actorType, s.ID)
	if err != nil || slices.Contains(names, name) {
		return due, false, err
	}
	// The reminder may have fired since the record was read.
	now, err := e.opts.Records.Get(ctx, s.ID)
	if errors.Is(err, record.ErrNotFound) {
		return due, false, nil
	}
	return due, err == nil && now.Alarm.ID == s.Alarm.ID, err
}
