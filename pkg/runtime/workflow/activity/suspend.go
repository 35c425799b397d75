package activity

import (
	"context"
	"fmt"
	"slices"

	"github.com/hyperdapr/dapr/pkg/runtime/workflow/workers"
)

// errWithdrawn ends the wait of a task at a replica. It wraps ErrNoWorker, because that wait was no attempt.
var errWithdrawn = fmt.Errorf("%w: %w", errNoSlot, workers.ErrNoWorker)

// SetSuspended holds back the activities of an instance that no worker has, or releases them. Those that run go on, but
// are not repeated during the suspension. It does not wait, and does nothing for an instance without activities.
func (r *Runner) SetSuspended(instanceID string, suspended bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if g := r.instances[instanceID]; g != nil && r.life.Err() == nil {
		r.setSuspended(g, suspended)
	}
}

// setSuspended is SetSuspended for a caller that holds mu.
func (r *Runner) setSuspended(g *group, suspended bool) {
	if g.suspended == suspended {
		return
	}
	for _, s := range g.held {
		r.countWaiting(s, -1)
	}
	g.suspended = suspended
	for _, s := range g.held {
		r.countWaiting(s, 1)
		s.since = r.o.Clock.Now()
	}
	if !suspended {
		slices.SortFunc(g.held, func(a, b *start) int { return a.compare(b.key(r.o.AppID)) })
		r.activateHeld(g)
		return
	}
	for _, s := range g.starts {
		if s.lane != nil {
			r.takeOut(s)
			r.hold(s)
		} else if s.hasGoroutine() && !s.tries.sent.IsZero() {
			r.withdraw(s)
		}
	}
}

// mustNotStart reports whether the current attempt at a task may only go on if a worker has it. The next owner may not
// know the tasks of an ended execution, so a move does not stop those. The caller holds mu.
func (s *start) mustNotStart() bool {
	return s.group.suspended || s.tries.atLimit || s.released && s.end == nil
}

// withdraw makes the current attempt at a task end with errNoSlot, unless a worker has the task. It does not cancel the
// attempt's call, which could lose a result that is on its way. The caller holds mu.
func (r *Runner) withdraw(s *start) {
	if r.life.Err() != nil {
		return
	}
	k, t := s.key(r.o.AppID), s.tries
	to, sent := t.replica, t.sent
	actor, _ := r.actorOf(s.task) // the attempt has checked it
	// The request can overtake the task, so it is repeated until the replica knows the task.
	done := func() bool {
		r.mu.Lock()
		obsolete := t.cancel == nil || !s.mustNotStart() || !t.sent.Equal(sent)
		r.mu.Unlock()
		if obsolete {
			return true
		}
		if to.Local {
			return r.stopWaiting(k)
		}
		ctx, cancel := context.WithTimeout(r.life, askTimeout)
		defer cancel()
		call := callOf(actor, k, findMethod, nil)
		call.Request.Header.Set(withdrawHeader, yes)
		response, err := r.o.Peers.CallAt(ctx, to, call)
		return err == nil && string(response.Data) == yes
	}
	r.working.Go(func() {
		pauses := newPauses()
		for tries := 1; !done() && pauses.Wait(r.life) == nil; tries++ {
			if tries == warnAfter {
				r.o.Log.Warn("an activity may start although its instance is suspended, has ended or has moved, because the replica that it was sent to does not confirm its withdrawal",
					"app", k.appID, "instance", k.instanceID, "task", k.taskID)
			}
		}
	})
}

// awaitKnown waits for the run of a task, but never begins one. The error is errNoSlot if there is none.
func (r *Runner) awaitKnown(ctx context.Context, k key) (*run, error) {
	known := r.join(k)
	if known == nil {
		return nil, errNoSlot
	}
	return r.await(ctx, k, known)
}

// stopWaiting ends a run unless a worker has it, and reports whether this sidecar knows the task.
func (r *Runner) stopWaiting(k key) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	known := r.runs[k]
	if known != nil && known.stopWaiting != nil {
		known.stopWaiting(errWithdrawn)
	}
	return known != nil
}
