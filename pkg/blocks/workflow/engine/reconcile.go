package engine

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/recovery"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// This file has the engine's side of recovery: what the owner of an instance does when package recovery calls it.

// While manyOpenTurns wait for workers, each reconciliation first waits for reconcilePause.
const (
	manyOpenTurns  = 500
	reconcilePause = 200 * time.Millisecond
)

// Recovery returns the controller that recovers the engine's instances.
func (e *Engine) Recovery() *recovery.Controller { return e.recovery }

// recoveryTarget implements recovery.Engine.
type recoveryTarget struct{ e *Engine }

func (t recoveryTarget) ReconcileInstance(ctx context.Context, id string, full bool) (err error) {
	if !full && t.e.Owns(id) {
		err = t.e.reconcileHere(ctx, id)
	} else {
		err = t.e.call(ctx, address{id: id, expectation: expectation{onlyWork: !full}}, methodRecover, nil, nil)
	}
	if status.Code(err) == codes.NotFound {
		return nil
	}
	return err
}

func (t recoveryTarget) Stalled() map[string]bool {
	t.e.mu.Lock()
	defer t.e.mu.Unlock()
	ids := make(map[string]bool)
	for id, w := range t.e.waits.all(anyWait) {
		if w.isStalled() {
			ids[id] = true
		}
	}
	return ids
}

func (t recoveryTarget) Report(task, id string, err error) {
	t.e.troubles.record(id, workKey{execution: task, kind: workRecover}, err)
}

func (t recoveryTarget) Owns(actorType, id string) bool {
	return t.e.opts.Actors.Owns(host.Actor{Type: actorType, ID: id})
}

// serveRecover serves methodRecover. With onlyWork, it does not load an instance whose work is sent from here.
func (e *Engine) serveRecover(ctx context.Context, id string, onlyWork bool) error {
	switch {
	case !onlyWork:
		return e.submit(ctx, id, &request{source: fromUpkeep, do: func(in *instance) error {
			if !in.data.exists() {
				return errNotFound(in.id)
			}
			return in.reconcileFully()
		}})
	case e.recovery.Protects(id):
		return nil
	}
	return e.reconcileHere(ctx, id)
}

// reconcileHere reconciles an instance of this sidecar. It slows down while the workers are behind, so that the starts
// which were stored without a worker are not all loaded at once. It never stops, because the open turns may wait for a
// limit that does not apply to this instance.
func (e *Engine) reconcileHere(ctx context.Context, id string) error {
	if e.openTurns.Load() >= manyOpenTurns {
		backoff.Sleep(ctx, reconcilePause)
	}
	return e.submit(ctx, id, &request{source: fromUpkeep, do: (*instance).reconcile})
}

// reconcile sends the work that nobody does: that of a former owner, the turn of a stalled instance, activities that
// were lost, and lifecycle events that were refused.
func (in *instance) reconcile() error {
	if in.isOrphan() {
		return in.takeOver()
	}
	if in.isProtected() {
		in.turns.updateStallRetry()
		in.outbox.resendLost()
	}
	return nil
}

// reconcileFully is takeOver, but also creates the instance's alarm again, or applies the retention policy to an
// instance that has ended.
func (in *instance) reconcileFully() error {
	if in.data.index.Ended != nil {
		return in.applyRetention()
	}
	if err := in.scheduleAlarm(in.data.alarm()); err != nil {
		return err
	}
	if err := in.takeOver(); err != nil {
		return err
	}
	// Only the write of takeOver shows that the ticket in memory is current.
	in.outbox.sendHolds()
	return nil
}

// isOrphan reports whether the record has work that a former owner has left, and that this sidecar has not sent.
func (in *instance) isOrphan() bool { return in.data.working() && !in.isProtected() }

// takeOver sends all work that a former owner, which may be Dapr, has left unfinished.
func (in *instance) takeOver() error {
	if !in.data.rec.Exists() {
		return nil
	}
	if in.data.index.Ended != nil {
		return in.redispatch()
	}
	in.turns.allowStallRetry()
	held := in.resendWanted()
	// The former owner may only be slow. This write fences it, so that it cannot commit work that nobody would send.
	// It also gives an alarm to a record from Dapr or from before alarms.
	return in.committer.commit(change{sent: held})
}

// redispatch sends the pending activities and messages of the history again, and protects that work.
func (in *instance) redispatch() error {
	held := in.resendWanted()
	switch {
	case len(held) > 0:
		return in.committer.commit(change{sent: held})
	case !in.work().Unfinished():
		return nil
	case in.data.working():
		return in.protect()
	}
	// A scan finds only what is marked as working.
	return in.committer.commit(change{})
}

func (s *scope) isProtected() bool { return s.engine.recovery.Protects(s.id) }

// protect makes sure that a recovery reminder exists for work that is in the store already.
func (s *scope) protect() error {
	if s.isProtected() {
		return nil
	}
	return s.guard.Protect(true)
}

// settle records what the outbox has delivered, which no commit can know beforehand. It ends the protection of an
// instance that has no work left.
func (in *instance) settle() error {
	d := in.data
	if !d.loaded() {
		return nil
	}
	in.committer.deleteUnusedAlarms()
	done := !in.work().Unfinished()
	// A stalled instance may have no commit for days, and each new owner would repeat its lifecycle event.
	published := d.notesLifecycle() && len(in.outbox.unpublished()) == 0 && (done || in.state() == stateStalled)
	checkpoint := in.outbox.checkpointAt()
	checkpointIsDue := !checkpoint.IsZero() && !time.Now().Before(checkpoint)
	if published || checkpointIsDue || done && d.working() {
		if err := refusalIfPermanent(in.committer.commit(change{})); err != nil && !isRefusal(err) {
			return err
		}
		in.outbox.resetCheckpoint() // The store would refuse it again.
	}
	if done {
		in.guard.Unprotect()
		in.report(publishWork, nil)
	}
	return nil
}
