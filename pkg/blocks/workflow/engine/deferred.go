package engine

import "github.com/hyperdapr/dapr/pkg/runtime/memory/budget"

// A turn keeps its history in memory while it waits for its limits, its worker and its commit, so it needs a permit of the
// budget of turns. Without one, the turn is deferred: its events go to the inbox, and only its ID waits in memory.

// takePermit reports whether a new turn may begin. Otherwise the instance is in stateDeferred until notePermit.
func (r *turnRunner) takePermit() bool {
	if r.wait.reason == hasPermit {
		return true
	}
	r.releasePermit()
	// The callback must not keep the instance in memory.
	e, id := r.engine, r.id
	class := budget.Class{Name: nameOf(r.data.start), Urgent: r.data.index.Started != nil}
	r.wait.permit = e.turns.Request(class, id, turnOverhead+r.data.footprint(), func() { e.wakeDeferred(id) })
	r.wait.reason = forPermit
	return r.notePermit()
}

// notePermit ends stateDeferred if the permit has been granted, and reports whether it has done so.
func (r *turnRunner) notePermit() bool {
	if r.wait.reason != forPermit || !r.wait.permit.Granted() {
		return false
	}
	r.wait.reason = hasPermit
	return true
}

// releasePermit must not be called with Engine.mu, because it may wake other instances.
func (r *turnRunner) releasePermit() {
	r.wait.permit.Release()
	r.wait.permit = nil
	if r.wait.reason == forPermit || r.wait.reason == hasPermit {
		r.wait.reason = forNothing
	}
}

// wakeDeferred tells an instance that its turn has a permit. If the sidecar does not own the instance at the moment,
// either a move releases the permit, or a resync wakes the instance.
func (e *Engine) wakeDeferred(id string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if w, _ := e.waits.get(id); e.instances[id] == nil && w.reason != forPermit {
		return
	}
	if in := e.instanceFor(id); in != nil {
		in.mailbox.wake()
	}
}
