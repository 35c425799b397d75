package engine

import "github.com/hyperdapr/dapr/pkg/runtime/internal/memory/budget"

// A turn keeps its history in memory while it waits for its limits, its worker and its commit, so it needs a permit of the
// budget of turns. Without one, the turn is deferred: its events go to the inbox, and only its ID waits in memory.

// takePermit reports whether a new turn may begin. Otherwise the instance is in stateDeferred until notePermit.
func (r *turnRunner) takePermit() bool {
	if r.permitUnused {
		r.permitUnused = false
		return true
	}
	r.releasePermit()
	// The callback must not keep the instance in memory.
	e, id := r.engine, r.id
	class := budget.Class{Name: nameOf(r.data.start), Urgent: r.data.index.Started != nil}
	r.permit = e.turns.Request(class, id, turnOverhead+r.data.footprint(), func() { e.wakeDeferred(id) })
	r.deferred = !r.permit.Granted()
	return !r.deferred
}

// notePermit ends stateDeferred if the permit has been granted, and reports whether it has done so.
func (r *turnRunner) notePermit() bool {
	if !r.deferred || !r.permit.Granted() {
		return false
	}
	r.deferred = false
	r.permitUnused = true
	return true
}

// releasePermit must not be called with Engine.mu, because it may wake other instances.
func (r *turnRunner) releasePermit() {
	r.permit.Release()
	r.permit = nil
	r.deferred = false
	r.permitUnused = false
}

// awaitedPermit returns the permit of a deferred turn, or nil.
func (r *turnRunner) awaitedPermit() *budget.Permit {
	if !r.deferred {
		return nil
	}
	return r.permit
}

// resumeDeferred gives a new instance the permit that it awaited when it was evicted, which may be nil.
func (r *turnRunner) resumeDeferred(awaited *budget.Permit) {
	r.permit = awaited
	r.deferred = awaited != nil
	r.retryStalled = r.retryStalled || r.deferred
}

// wakeDeferred tells an instance that its turn has a permit. If the sidecar does not own the instance at the moment,
// either a move releases the permit, or a resync wakes the instance.
func (e *Engine) wakeDeferred(id string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.instances[id] == nil && e.dormant[id].awaitedPermit == nil {
		return
	}
	if in := e.instanceFor(id); in != nil {
		in.mailbox.wake()
	}
}
