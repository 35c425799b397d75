package engine

import (
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/raised"
)

// instanceState says what an instance in memory does next. It is not stored, but follows from the record, the waiting events
// and the turn, so that it is right after a reload and at the next owner. Unlike the status that clients see, it
// includes the events that are not committed yet.
//
// The comment of each state has its own transitions. Besides those, a suspension leads from each active state to
// stateSuspended and a termination to stateEnded, a purge leads to stateAbsent, and a failure of the store or the
// scheduler to stateUnloaded.
type instanceState uint8

const (
	// stateUnloaded has no record in memory. A request, or a write with an unknown outcome, loads it: to any state.
	stateUnloaded instanceState = iota
	// stateAbsent has no execution. A start leads to stateScheduled or stateReady, and a rerun to stateQueued or stateWaiting.
	stateAbsent
	// stateScheduled waits for its start time, whose alarm leads to stateReady.
	stateScheduled
	// stateQueued waits for its ordering key or for maxRunning, before or after stateScheduled. A slot leads to the next
	// gate, or to stateReady.
	stateQueued
	// stateReady has events for a worker. It leads to stateInTurn, after a backoff if the last turn has failed, or to
	// stateDeferred.
	stateReady
	// stateDeferred has events in its inbox, and waits for the permit of its turn, which leads to stateReady.
	stateDeferred
	// stateInTurn waits for a worker's response. That leads to stateWaiting, stateStalled or stateEnded, and to
	// stateReady if the worker fails or more events have arrived.
	stateInTurn
	// stateUnattended has events in its inbox, and the sidecar has no worker. Any request leads to stateReady, and
	// recovery sends one when a worker connects.
	stateUnattended
	// stateWaiting has handled all events, except for a backlog that is held back. A result, a timer or a raised event
	// leads to stateReady.
	stateWaiting
	// stateStalled has events that the workers cannot handle. It leads to stateReady when another try may help.
	stateStalled
	// stateSuspended keeps its events from the workers, and a resumption leads to stateReady. A stalled instance that
	// is suspended is in this state, although its status is STALLED: it takes events, and tries no turn.
	stateSuspended
	// stateEnded may still have to tell its parent and its children. A new start with its id leads to stateScheduled
	// or stateReady, and so does a starting event.
	stateEnded
)

// active reports whether there is an execution that has not ended.
func (s instanceState) active() bool {
	return s != stateUnloaded && s != stateAbsent && s != stateEnded
}

// runnable reports whether a turn runs, or is about to.
func (s instanceState) runnable() bool { return s == stateReady || s == stateInTurn }

// needsTurn reports whether events wait for a worker.
func (s instanceState) needsTurn() bool {
	return s.runnable() || s == stateStalled || s == stateUnattended || s == stateDeferred
}

func (in *instance) state() instanceState {
	d := in.data
	reason := in.turns.wait.reason
	ready := stateReady
	if reason == forPermit {
		ready = stateDeferred
	}
	switch {
	case !d.loaded():
		return stateUnloaded
	case d.index.Ended != nil:
		return stateEnded
	case d.start == nil:
		return stateAbsent
	case d.suspended:
		return stateSuspended
	case d.ticket().Queued():
		return stateQueued
	case in.turns.current != nil:
		return stateInTurn
	case d.index.Stall != nil && (reason == forCode || reason == forWorker):
		return stateStalled
	case d.index.Stall != nil:
		return ready
	case d.countWaiting() == 0 || d.holdsBack():
		return stateWaiting
	case d.startsLater(d.start, in.engine.opts.Clock):
		return stateScheduled
	case reason == forWorker:
		return stateUnattended
	}
	return ready
}

// transition moves the waiting events into the history, to a worker, or into the inbox. The transitions out of
// stateInTurn are in turnRunner.handleResponse.
func (in *instance) transition() error {
	d := in.data
	now := time.Now()
	state, err := in.passGates(now)
	switch {
	case err != nil:
		return err
	case state.active() && d.terminating:
		return in.turns.terminate()
	case state == stateEnded && len(d.keptEvents()) > 0:
		return in.saveKeptEvents()
	case state == stateEnded && d.needsSuccessor() && !d.isDraining() && in.outbox.hasSentAll():
		return in.startWith(slices.DeleteFunc(d.waiting(), func(e *event) bool { return !raised.MayStart(e) }))
	case state == stateSuspended:
		if err := in.turns.suspend(); err != nil {
			return err
		}
	case state == stateReady && !now.Before(in.turns.notBefore()):
		if err := in.turns.begin(now); err != nil {
			return err
		}
	}
	// A running turn will commit the unsaved events, which saves a write if it ends in time.
	saveBy, mustSave := d.saveDeadline()
	turnMayCommit := in.turns.current != nil && now.Before(saveBy) && !in.engine.opts.Stopping()
	switch {
	case mustSave && !turnMayCommit:
		return in.committer.flush()
	case len(d.unsavedAttempts) > 0:
		return in.committer.commit(change{})
	}
	return nil
}

// SaveEvents makes the instances save the events that wait for a running turn. Call it once Options.Stopping is true. It does
// not wait.
func (e *Engine) SaveEvents() {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, in := range e.instances {
		// Without a goroutine, the fields of the instance do not change.
		if in.mailbox.hasGoroutine() || len(in.data.unsaved) > 0 {
			in.mailbox.wake()
		}
	}
}

// needsLoad reports whether the instance is in stateUnloaded, and has a reason to leave it.
func (in *instance) needsLoad() bool {
	return !in.data.loaded() && (in.mustReload || len(in.requests) > 0)
}
