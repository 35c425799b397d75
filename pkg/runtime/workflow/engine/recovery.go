package engine

import (
	"context"
	"errors"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

// recovery is an instance's access to its trackedInstance, which the reconciler keeps. Once the instance has left, it
// changes nothing, because an entry with its id may belong to its successor.
type recovery struct{ *scope }

func (r *recovery) tracked() trackedInstance { return r.engine.reconciler.get(r.id) }

func (r *recovery) owned() bool { return r.ctx.Err() == nil }

func (r *recovery) update(change func(*trackedInstance)) {
	r.engine.reconciler.update(r.id, func(t *trackedInstance) {
		if r.owned() {
			change(t)
		}
	})
}

func (r *recovery) armed() bool { return r.tracked().armed }

// arm makes sure that the instance is tracked, and that a recovery reminder protects it.
func (r *recovery) arm() error {
	if r.armed() {
		return nil
	}
	return r.protect()
}

func (r *recovery) protect() error {
	if err := r.engine.reconciler.protect(r.ctx, r.id, r.owned); err != nil {
		return err
	}
	r.update(func(t *trackedInstance) { t.armed = true })
	return nil
}

// armForCommit is arm, but also renews a reminder that does not cover the commit. marked says that the record is marked as working.
func (r *recovery) armForCommit(marked bool) error {
	if t := r.tracked(); t.armed && t.reminder.coversCommit(marked) {
		return nil
	}
	return r.protect()
}

// disarm is for an instance that only waits.
func (r *recovery) disarm() { r.engine.reconciler.untrack(r.id, r.owned) }

// forget makes the instance unprotected, but deletes no reminder in the scheduler.
func (r *recovery) forget() { r.update(func(t *trackedInstance) { *t = trackedInstance{} }) }

func (r *recovery) noteLoad() {
	if reminder := r.tracked().reminder; reminder != nil {
		reminder.noteLoad()
	}
}

func (r *recovery) noteCommit() {
	if reminder := r.tracked().reminder; reminder != nil {
		reminder.noteCommit()
	}
}

// notePublished records that a lifecycle event has left, and so have those before it. Any goroutine may call it.
func (r *recovery) notePublished(id string) { r.update(func(t *trackedInstance) { t.published = id }) }

func (r *recovery) lastPublished() string { return r.tracked().published }

// checkFirstCommit runs after the commit that creates an instance, whatever its outcome. During a slow commit, the
// reminders may have fired at another owner, which has found no instance and has deleted them.
func (r *recovery) checkFirstCommit(began time.Time) {
	if time.Since(began) > recoverEvery {
		r.forget()
		r.handOver()
	}
}

// handOver has the current owner recover the instance. That owner may not have read this sidecar's last commit.
func (r *recovery) handOver() { r.engine.reconciler.enqueue(r.id, repairAll) }

// review loads an instance of this sidecar, and sends the work that nobody does.
func (e *Engine) review(ctx context.Context, id string) error {
	return e.submit(ctx, id, &request{do: (*instance).review})
}

// serveRecover answers methodRecover. With onlyWork, it does not read the store for an instance whose work is sent from here.
func (e *Engine) serveRecover(ctx context.Context, id string, onlyWork bool) error {
	if onlyWork && e.reconciler.get(id).armed {
		return nil
	}
	if onlyWork {
		return e.review(ctx, id)
	}
	return e.submit(ctx, id, &request{do: func(in *instance) error {
		if !in.data.exists() {
			return errNotFound(in.id)
		}
		return in.takeOver(repairAll)
	}})
}

// takeOver sends all work that a former owner, which may be Dapr, has left unfinished. With repairAll, it also creates
// the reminder of the alarm again, or applies the retention policy to an instance that has ended.
func (in *instance) takeOver(what repair) error {
	d := in.data
	switch {
	case !d.rec.Exists():
		return nil
	case d.index.Ended != nil && what == repairAll:
		return in.applyRetention()
	case d.index.Ended != nil:
		return in.resend()
	case what == repairAll:
		if err := in.engine.scheduleAlarm(in.ctx, in.id, d.alarm()); err != nil {
			return err
		}
	}
	in.turns.retryStalled = true
	if err := in.sendAndArm(); err != nil {
		return err
	}
	// The former owner may only be slow. This empty write fences it, so that it cannot commit work that nobody would send.
	// It also gives an alarm to a record that Dapr or an older sidecar has written.
	return in.committer.commit(change{})
}

// resend sends all that the history shows as unfinished, except timers, and protects that work.
func (in *instance) resend() error {
	if err := in.sendAndArm(); err != nil {
		return err
	}
	if in.needsRecovery() && !in.data.working() {
		// A pass finds only what is marked as working.
		return in.committer.commit(change{})
	}
	return nil
}

func (in *instance) sendAndArm() error {
	in.outbox.sendUnfinished()
	if in.needsRecovery() {
		return in.recovery.arm()
	}
	return nil
}

// isOrphan reports whether the record has work that a former owner has left, and that this sidecar has not sent.
func (in *instance) isOrphan() bool { return in.data.working() && !in.recovery.armed() }

// review sends the work of an instance that nobody does: that of a former owner, the turn of a stalled
// instance, and activities that were lost.
func (in *instance) review() error {
	if in.isOrphan() {
		return in.takeOver(repairWork)
	}
	if !in.recovery.armed() {
		// The record in memory may be older than a former owner's last commit.
		stored, err := in.engine.opts.Records.Get(in.ctx, in.id)
		if err == nil && stored.Working {
			return record.ErrConflict
		}
		if errors.Is(err, record.ErrNotFound) {
			return nil
		}
		return err
	}
	in.turns.updateStallRetry()
	if in.outbox.forgetLostActivities() {
		in.outbox.sendUnfinished()
	}
	return nil
}

// settle stops tracking an instance that has no work left. The last commit has normally removed the mark of the
// record already, but it cannot know whether a message or a lifecycle event is going to be delivered.
func (in *instance) settle() error {
	d := in.data
	if !d.loaded() {
		return nil
	}
	in.committer.deleteUnusedAlarms()
	noted := d.rec.Unpublished() != record.Unpublished{}
	// A stalled instance stays tracked, but may have no commit for days. Each new owner would repeat its event.
	stallHasLeft := noted && in.state() == stateStalled && len(in.outbox.unpublished()) == 0
	if in.needsRecovery() && !stallHasLeft {
		return nil
	}
	if d.working() || noted {
		if d.checkVerified(in.engine.opts.Signer) != nil {
			// The record stays as it is, and the reconciler takes it over once it can be verified.
			return nil //nolint:nilerr // advance has refused the requests
		}
		if err := in.committer.commit(change{}); err != nil && !permanent.FromStore(err) {
			return err
		}
	}
	// The instance may be stalled, or that commit has sent the lifecycle events that a former owner has left.
	if !in.needsRecovery() {
		in.recovery.disarm()
	}
	return nil
}

// working reports whether the loaded record is marked as having work that would be lost with its owner.
func (d *mutableState) working() bool { return d.rec.Summary().Working }
