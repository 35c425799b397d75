package engine

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

// recovery is an instance's access to its claim, which the engine keeps.
type recovery struct{ *scope }

func isRecoveryReminder(name string) bool {
	return strings.HasPrefix(name, reservedactor.RecoveryPrefix)
}

func (r *recovery) armed() bool { return r.engine.claims.get(r.id).armed }

// hasReminder reports whether the instance has a recovery reminder of its own. Without one, it relies on the lease,
// and its record must be marked as working.
func (r *recovery) hasReminder() bool { return r.engine.claims.get(r.id).reminder.name != "" }

// arm makes sure that the instance has a claim, and that a reminder protects it.
func (r *recovery) arm() error { return r.protect(false) }

// armForCommit is arm, but also replaces a stale reminder, which another owner may have deleted. A reminder that is
// younger than the loaded record is safe: another owner deletes it only after a write of its own, and that write makes
// this sidecar's commit fail.
//
// listed says that the record is marked as working already. Each sweep finds such a record, so its commits need no
// valid lease, and go on while the scheduler is away.
func (r *recovery) armForCommit(listed bool) error {
	if listed && r.armed() && !r.hasReminder() {
		return nil
	}
	return r.protect(true)
}

func (r *recovery) protect(replaceStale bool) error {
	if err := r.engine.claim(r.id, func() bool { return r.ctx.Err() == nil }); err != nil {
		return err
	}
	if err := r.engine.protect(r.ctx, r.id, replaceStale); err != nil {
		return err
	}
	r.update(func(c *claim) { c.armed = true })
	return nil
}

// update changes the claim, unless the instance has left. A claim with its id may belong to its successor then.
func (r *recovery) update(change func(*claim)) {
	r.engine.claims.update(r.id, func(c *claim) {
		if r.ctx.Err() == nil {
			change(c)
		}
	})
}

// disarm ends the claim of an instance that only waits.
func (r *recovery) disarm() {
	c := &r.engine.claims
	c.mu.Lock()
	held, ok := c.byID[r.id]
	ends := ok && r.ctx.Err() == nil
	if ends {
		delete(c.byID, r.id)
		c.used = true
	}
	c.mu.Unlock()
	if ends && held.reminder.name != "" {
		r.engine.deleteReminders(r.id, held.reminder.name)
	}
}

// slowDown makes the instance's own reminder fire less often. After an error, the next firing tries again.
func (r *recovery) slowDown(name string) {
	err := r.engine.repeatReminder(r.ctx, r.engine.workflowType, r.id, name, slowRecoverEvery)
	r.update(func(c *claim) { c.reminder.slow = err == nil })
}

// forget makes the claim unprotected, but deletes no reminder in the scheduler.
func (r *recovery) forget() { r.update(func(c *claim) { *c = claim{} }) }

func (r *recovery) noteLoad() { r.update(func(c *claim) { c.reminder.stale = true }) }

func (r *recovery) noteCommit() { r.update(func(c *claim) { c.reminder.firings = 0 }) }

// notePublished records that a lifecycle event has left, and so have those before it. Any goroutine may call it.
func (r *recovery) notePublished(id string) { r.update(func(c *claim) { c.published = id }) }

func (r *recovery) lastPublished() string { return r.engine.claims.get(r.id).published }

// checkFirstCommit runs after the commit that creates an instance, whatever its outcome. During a slow commit, the
// reminders may have fired at another owner, which has found no instance and has deleted them.
func (r *recovery) checkFirstCommit(began time.Time) {
	if time.Since(began) > recoverEvery {
		r.forget()
		r.handOver()
	}
}

// handOver asks the current owner, in the background, to recover the instance. That owner may not have read this
// sidecar's last commit.
func (r *recovery) handOver() {
	e := r.engine
	id := r.id
	e.goroutines.Go(func() {
		ctx, cancel := context.WithTimeout(e.ctx, commitTimeout)
		defer cancel()
		retryDelays := newBackoff()
		for ctx.Err() == nil {
			err := e.Recover(ctx, id)
			if err == nil || permanent.FromInstance(err) {
				return
			}
			_ = retryDelays.Wait(ctx) // The loop checks ctx.
		}
	})
}

// serveRecover answers methodRecover.
func (e *Engine) serveRecover(ctx context.Context, id string) error {
	return e.submit(ctx, id, &request{do: func(in *instance) error {
		if !in.data.exists() {
			return errNotFound(in.id)
		}
		return in.takeOver(true)
	}})
}

// takeOver sends all work that a former owner, which may be Dapr, has left unfinished. With withTimers, it also
// creates the reminders of the open timers, or applies the retention policy to an instance that has ended.
func (in *instance) takeOver(withTimers bool) error {
	d := in.data
	if !d.rec.Exists() {
		return nil
	}
	if d.index.Ended != nil {
		if withTimers {
			return in.applyRetention()
		}
		return in.resend()
	}
	if withTimers {
		var timers []reminder
		for _, i := range d.index.steps.Open() {
			timers = appendTimer(timers, d.start, d.rec.History[i])
		}
		if err := in.engine.createReminders(in.ctx, in.id, d.start, timers); err != nil {
			return err
		}
	}
	in.turns.retryStalled = true
	if err := in.sendAndArm(); err != nil {
		return err
	}
	// The former owner may only be slow. This empty write fences it, so that it cannot commit work that nobody would send.
	return in.committer.commit(change{})
}

// resend sends all that the history shows as unfinished, except timers, and protects that work.
func (in *instance) resend() error {
	if err := in.sendAndArm(); err != nil {
		return err
	}
	if in.needsRecovery() && !in.data.working() && !in.recovery.hasReminder() {
		// A sweep finds only what is marked as working.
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

// review sends the work of a claimed instance that nobody does: that of a former owner, the turn of a stalled
// instance, and activities that were lost.
func (in *instance) review() error {
	if in.isOrphan() {
		return in.takeOver(false)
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

// settle ends the claim of an instance that has no work left. The last commit has normally removed the mark of the
// record already, but it cannot know whether a message or a lifecycle event is going to be delivered.
func (in *instance) settle() error {
	d := in.data
	if !d.loaded() {
		return nil
	}
	noted := d.rec.Unpublished() != record.Unpublished{}
	// A stalled instance keeps its claim, but may have no commit for days. Each new owner would repeat its event.
	stallHasLeft := noted && in.state() == stateStalled && len(in.outbox.unpublished()) == 0
	if in.needsRecovery() && !stallHasLeft {
		return nil
	}
	if d.working() || noted {
		if d.checkVerified(in.engine.opts.Signer) != nil {
			// The record stays as it is, and the claim takes it over once it can be verified.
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
