package engine

import (
	"context"
	"crypto/rand"
	"strings"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"

	"github.com/hyperdapr/dapr/pkg/internal/reserved"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/permanent"
	"github.com/hyperdapr/dapr/pkg/schedulerapi"
)

const (
	// The recovery reminder fires every recoverEvery. After slowAfter firings without a commit, it fires every
	// slowRecoverEvery.
	recoverEvery     = 3 * time.Second
	slowRecoverEvery = 30 * time.Second
	slowAfter        = 20
)

// recoveryReminder is the repeating reminder that this sidecar has created for an instance. The zero value is none.
type recoveryReminder struct {
	name string
	slow bool
	// firings counts those since the last commit.
	firings int
	// stale says that it is older than the loaded record, so that another owner may have deleted it.
	stale bool
}

// recovery keeps the recovery reminder of an instance. The reminder exists from before a commit that leaves work behind
// until that work is done. Its name is random, so a sidecar that gets a firing with an unknown name knows that it must
// take over (see instance.takeOver).
type recovery struct {
	*scope
	reminder recoveryReminder
}

func isRecoveryReminder(name string) bool { return strings.HasPrefix(name, reserved.RecoveryPrefix) }

func (r *recovery) armed() bool { return r.reminder.name != "" }

// arm creates the reminder, unless this sidecar has done that.
func (r *recovery) arm() error {
	if r.armed() {
		return nil
	}
	return r.create()
}

// armForCommit is arm, but also replaces a stale reminder, which another owner may have deleted. A reminder that is
// younger than the loaded record is safe: another owner deletes it only after a write of its own, and that write makes
// this sidecar's commit fail.
func (r *recovery) armForCommit() error {
	old := r.reminder
	if !old.stale {
		return r.arm()
	}
	if err := r.create(); err != nil {
		return err
	}
	r.engine.deleteReminders(r.id, old.name)
	return nil
}

func (r *recovery) create() error {
	name := reserved.RecoveryPrefix + strings.ToLower(rand.Text()[:12])
	if err := r.repeat(name, recoverEvery); err != nil {
		return err
	}
	r.reminder = recoveryReminder{name: name}
	return nil
}

func (r *recovery) repeat(name string, every time.Duration) error {
	job := &schedulerv1.Job{Schedule: new("@every " + every.String())}
	if r.engine.opts.ClockJumps {
		schedulerapi.SetCollapse(job)
	}
	return r.engine.createReminder(r.ctx, r.engine.workflowType, r.id, name, job)
}

// disarm deletes the reminder of an instance that only waits.
func (r *recovery) disarm() {
	if r.armed() && r.ctx.Err() == nil {
		r.engine.deleteReminders(r.id, r.reminder.name)
		r.forget()
	}
}

// forget drops the reminder from memory, but does not delete it in the scheduler.
func (r *recovery) forget() { r.reminder = recoveryReminder{} }

func (r *recovery) noteLoad() { r.reminder.stale = r.armed() }

func (r *recovery) noteCommit() { r.reminder.firings = 0 }

// noteFiring counts a firing. After slowAfter firings without a commit, it slows the reminder down and returns true.
func (r *recovery) noteFiring() (overdue bool) {
	r.reminder.firings++
	if r.reminder.firings < slowAfter {
		return false
	}
	if !r.reminder.slow {
		// After an error, the next firing tries again.
		err := r.repeat(r.reminder.name, slowRecoverEvery)
		r.reminder.slow = err == nil
	}
	return true
}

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
// creates the reminders of the open timers, or the retention reminder of an instance that has ended.
func (in *instance) takeOver(withTimers bool) error {
	d := in.data
	if !d.rec.Exists() {
		return nil
	}
	if d.index.Ended != nil {
		if withTimers {
			return in.engine.createReminders(in.ctx, in.id, d.start, in.engine.retentionReminders(d.index.Ended))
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
	if err := in.resend(); err != nil {
		return err
	}
	// The former owner may only be slow. This empty write fences it, so that it cannot commit work that nobody would send.
	return in.committer.commit(change{})
}

// resend sends all that the history shows as unfinished, except timers, and creates the reminder for that work.
func (in *instance) resend() error {
	in.outbox.sendUnfinished()
	if in.needsRecovery() {
		return in.recovery.arm()
	}
	return nil
}
