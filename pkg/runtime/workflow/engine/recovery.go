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
	// The recovery reminder fires every recoverEvery. After slowAfter firings without a commit, it slows down.
	recoverEvery, slowRecoverEvery = 3 * time.Second, 30 * time.Second
	slowAfter                      = 20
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

// armForCommit is arm, but replaces a reminder that may be gone. Another owner deletes one only after a write of its
// own, so a commit cannot succeed without a reminder that is younger than the loaded record.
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

// forget is for a reminder that somebody else deletes.
func (r *recovery) forget() { r.reminder = recoveryReminder{} }

func (r *recovery) noteLoad() { r.reminder.stale = r.armed() }

func (r *recovery) noteCommit() { r.reminder.firings = 0 }

// noteFiring counts a firing. It reports whether the instance has made no progress for long, and then slows it down.
func (r *recovery) noteFiring() (overdue bool) {
	if r.reminder.firings++; r.reminder.firings < slowAfter {
		return false
	}
	if !r.reminder.slow {
		r.reminder.slow = r.repeat(r.reminder.name, slowRecoverEvery) == nil
	}
	return true
}

// checkFirstCommit follows the commit that begins an instance, whatever its outcome. If that was slow, another owner
// may have got its reminders in the meantime. That one has found no instance, and so has dropped them.
func (r *recovery) checkFirstCommit(began time.Time) {
	if time.Since(began) > recoverEvery {
		r.forget()
		r.handOver()
	}
}

// handOver tells the next owner of a commit that it may not have read.
func (r *recovery) handOver() {
	e, id := r.engine, r.id
	e.goroutines.Go(func() {
		ctx, cancel := context.WithTimeout(e.ctx, commitTimeout)
		defer cancel()
		for retryDelays := newBackoff(); ctx.Err() == nil; {
			if err := e.Recover(ctx, id); err == nil || permanent.FromInstance(err) {
				return
			}
			_ = retryDelays.Wait(ctx) // the loop checks ctx
		}
	})
}

// takeOver takes over from a former owner, which may be Dapr. It sends all that is unfinished.
func (in *instance) takeOver(withTimers bool) error {
	d := in.data
	if !d.rec.Exists() {
		return nil
	}
	var reminders []reminder
	switch {
	case d.index.Ended != nil && withTimers:
		return in.engine.createReminders(in.ctx, in.id, d.start, in.engine.retentionReminders(d.index.Ended))
	case d.index.Ended != nil:
		return in.resend()
	case withTimers:
		for _, i := range d.index.steps.Open() {
			reminders = appendTimer(reminders, d.start, d.rec.History[i])
		}
	}
	if err := in.engine.createReminders(in.ctx, in.id, d.start, reminders); err != nil {
		return err
	}
	in.turns.retryStalled = true
	if err := in.resend(); err != nil {
		return err
	}
	// The former owner may only be slow. This write keeps it from making one that nobody would follow up.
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
