package engine

import (
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/owed"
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
	now := time.Now()
	state := in.state()
	work := in.work()
	in.noteWait(state, work)
	wakeTime, hasDeadline := in.nextDeadline(state, now)
	if at := in.outbox.checkpointAt(); !at.IsZero() && (!hasDeadline || at.Before(wakeTime)) {
		wakeTime, hasDeadline = at, true
	}
	switch {
	case hasDeadline || len(in.requests) > 0:
	case work.InFlight() && !in.awaitsOnlyActivities(state):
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
		return in.turns.notBefore(), true
	case in.awaitsOnlyActivities(state) && !in.outbox.onlyQueued():
		// The activities run, or have yet to be declined and queued. The polling interval doubles, so that long
		// activities cost little.
		overdue := max(now.Sub(in.idleDeadline(now)), 0)
		return now.Add(idleTimeout + overdue), true
	}
	return time.Time{}, false
}

// awaitsOnlyActivities reports whether the instance can leave the memory while its activities are queued. It stays
// protected, and outbox.restore finds the activities in the history. Of the ended instances, only a completed one records which
// of them are over.
func (in *instance) awaitsOnlyActivities(state instanceState) bool {
	waits := state == stateWaiting || state == stateSuspended || state == stateStalled || state == stateUnattended || state == stateDeferred
	isCompleted := state == stateEnded && in.data.phase() == owed.Completed
	onlyActivities := len(in.outbox.activities) > 0 && len(in.outbox.messages)+len(in.requests) == 0
	return (waits || isCompleted) && onlyActivities && in.isProtected()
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

// noteWait updates the waitSet when the instance's goroutine ends. The caller holds Engine.mu.
func (in *instance) noteWait(state instanceState, work owed.Work) {
	d, waits := in.data, &in.engine.waits
	if !in.isProtected() {
		waits.remove(in.id)
		return
	}
	w, _ := waits.get(in.id)
	w.activities = true
	if d.loaded() {
		w = wait{
			workers: in.turns.wait.workers, until: in.turns.wait.until, stall: d.stallLabels(state), revision: d.revision,
			activities: len(in.outbox.activities) > 0, unpublished: work.Unpublished, published: in.outbox.lastPublished(),
		}
	}
	switch {
	case in.turns.wait.reason == forPermit:
		w.reason, w.permit = forPermit, in.turns.wait.permit
	case w.reason == forPermit: // The load after its permit has failed.
		w.reason, w.permit = forNothing, nil
	case state == stateUnattended:
		w.reason = forWorker
	case state == stateStalled && d.uncaughtError() != nil && !d.notesLifecycle() && !work.Sent:
		waits.share(in.id, wait{reason: forCode, workers: w.workers, stall: w.stall})
		return
	case state == stateStalled:
		w.reason = forCode
	}
	waits.put(in.id, w)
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
	workers := e.opts.Workers.Changes()
	for id, w := range e.waits.all(func(w wait) bool { return w.mayTryAgain(workers) }) {
		switch {
		case w.mayTryAgain(workers), w.permit.Granted() && e.instances[id] == nil:
			ids = append(ids, id)
		case w.unpublished && republishing > 0:
			republishing--
			ids = append(ids, id)
		case w.activities && checksActivities:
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
