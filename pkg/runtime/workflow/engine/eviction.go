package engine

import (
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/memory/budget"
)

const (
	// An instance without work stays in memory for idleTimeout, unless maxIdle instances are idle already. So does one
	// whose activities are all queued.
	idleTimeout = 2 * time.Second
	maxIdle     = 1000
	// lostActivitiesEvery is how often a resync looks for activities whose results were given up.
	lostActivitiesEvery = 30 * time.Second
	// maxRepublishing limits the instances with refused lifecycle events in one resync.
	maxRepublishing = 1000
)

// sleep ends the work of the instance's goroutine. An instance that has something to do or to wait for stays in memory,
// and any other leaves it, at once or after idleTimeout. The caller holds Engine.mu.
func (in *instance) sleep() {
	in.mailbox.setState(mailboxAsleep)
	in.engine.noteDormant(in)
	now := time.Now()
	state := in.state()
	wakeTime, hasDeadline := in.nextDeadline(state, now)
	if at := in.outbox.checkpointAt(); !at.IsZero() && (!hasDeadline || at.Before(wakeTime)) {
		wakeTime, hasDeadline = at, true
	}
	switch {
	case hasDeadline || len(in.requests) > 0:
	case in.work().InFlight() && !in.awaitsOnlyActivities(state):
	case (state == stateStalled || state == stateUnattended || state == stateDeferred) && in.isProtected():
		in.leave()
	case state.needsTurn():
		// It has events for a worker.
	case in.mayStayIdle(now):
		wakeTime = in.idleDeadline(now)
		in.mailbox.setState(mailboxIdle)
	default:
		in.leave()
	}
	in.mailbox.wakeAt(wakeTime)
	if in.isCacheable() {
		in.engine.cache.add(in)
	}
}

// leave removes a sleeping instance. The caller holds Engine.mu.
func (in *instance) leave() {
	in.engine.compactStalled(in)
	in.engine.remove(in)
	in.mailbox.wakeAt(time.Time{})
	// The Go runtime may keep a stopped timer, and thus the instance, until the timer would have fired.
	in.data.unload()
}

// nextDeadline returns when the instance must act even if nothing arrives.
func (in *instance) nextDeadline(state instanceState, now time.Time) (at time.Time, ok bool) {
	saveBy, mustSave := in.data.saveDeadline()
	switch {
	case in.needsLoad():
		return in.reloadAt, true
	case mustSave:
		return saveBy, true
	case state == stateReady:
		return in.turns.notBefore, true
	case in.awaitsOnlyActivities(state) && !in.outbox.onlyQueued():
		// The activities run, or have yet to be declined and queued. The polling interval doubles, so that long
		// activities cost little.
		overdue := max(now.Sub(in.idleDeadline(now)), 0)
		return now.Add(idleTimeout + overdue), true
	}
	return time.Time{}, false
}

// awaitsOnlyActivities reports whether the instance can leave the memory while its activities are queued. It stays
// protected, and outbox.restore finds the activities in the history. That cannot tell which ones an ended instance awaits.
func (in *instance) awaitsOnlyActivities(state instanceState) bool {
	waits := state == stateWaiting || state == stateSuspended || state == stateUnattended || state == stateDeferred
	onlyActivities := len(in.outbox.activities) > 0 && len(in.outbox.messages)+len(in.requests) == 0
	return waits && onlyActivities && in.isProtected()
}

// idleDeadline returns idleUntil, which it sets if the instance has only now begun to wait.
func (in *instance) idleDeadline(now time.Time) time.Time {
	if in.idleUntil.IsZero() {
		in.idleUntil = now.Add(idleTimeout)
	}
	return in.idleUntil
}

// mayStayIdle reports whether an instance without work stays in memory, which saves its next request a read of the
// store. The caller holds Engine.mu.
func (in *instance) mayStayIdle(now time.Time) bool {
	hasRecord := in.data.loaded() && in.data.rec.Exists()
	expired := !in.idleUntil.IsZero() && !now.Before(in.idleUntil)
	return hasRecord && !expired && in.engine.mailboxes.idle < maxIdle
}

// dormant is what the engine knows of a protected instance from when its goroutine last ended. It outlasts eviction,
// and is all that a stalled, unattended or deferred instance, or one with queued activities, costs. Engine.mu protects it.
type dormant struct {
	// stall is nil unless the instance is stalled and not suspended.
	stall *stallState
	// awaitedPermit is nil unless its turn is deferred.
	awaitedPermit *budget.Permit
	// published is the ID of the last lifecycle event that has left. The record learns of that only with its next commit.
	published string
	revision  uint32
	// unpublished says that neither the broker nor the scheduler has taken a lifecycle event yet.
	unpublished bool
	// awaitsActivities is also set if the record could not be used, so that a resync tries it again.
	awaitsActivities bool
	// unattended stands for stateUnattended, and workers is Workers.Changes at the instance's last turn.
	unattended bool
	workers    uint64
}

// noteDormant runs when the goroutine of an instance ends. The caller holds mu.
func (e *Engine) noteDormant(in *instance) {
	if !in.isProtected() {
		delete(e.dormant, in.id)
		return
	}
	d := in.data
	next := e.dormant[in.id]
	next.awaitsActivities = true
	if d.loaded() {
		next = dormant{
			stall: in.stallState(), published: in.outbox.lastPublished(), revision: d.revision,
			unpublished: len(in.outbox.unpublished()) > 0, awaitsActivities: len(in.outbox.activities) > 0,
			unattended: in.state() == stateUnattended, workers: in.turns.last.workers,
		}
	}
	next.awaitedPermit = in.turns.awaitedPermit()
	e.dormant[in.id] = next
}

// Resync names only one of the instances with unpublished lifecycle events while those are refused.
func (t recoveryTarget) Resync() (ids []string) {
	e := t.e
	checksActivities := false
	e.checkActivities.Do(func() { checksActivities = true })
	republishing := maxRepublishing
	if e.opts.Lifecycle.Err() != nil {
		republishing = 1
	}
	var awaiting []string
	e.mu.Lock()
	ids = e.stalled.outdated(e.opts.Workers.Changes())
	for id, d := range e.dormant {
		switch {
		case d.awaitedPermit.Granted() && e.instances[id] == nil:
			ids = append(ids, id)
		case d.stall != nil && d.awaitedPermit == nil && e.mayResolveStall(d.stall.last):
			ids = append(ids, id)
		case d.unattended && d.workers != e.opts.Workers.Changes():
			ids = append(ids, id)
		case d.unpublished && republishing > 0:
			republishing--
			ids = append(ids, id)
		case d.awaitsActivities && checksActivities:
			awaiting = append(awaiting, id)
		}
	}
	e.mu.Unlock()
	for _, id := range awaiting {
		if len(e.opts.Activities.Unfinished(id)) == 0 {
			ids = append(ids, id)
		}
	}
	return ids
}
