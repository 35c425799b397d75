package engine

import "time"

// A stalled instance tries a turn when the workers have changed, and otherwise once in retryStalledEvery, because a
// worker can register code while it is connected.
const retryStalledEvery = 10 * time.Minute

// attempt describes the last turn of an instance.
type attempt struct {
	workers uint64 // Workers.Changes
	at      time.Time
}

// resting is all that a sidecar remembers of a stalled instance between its turns.
type resting struct {
	recovery
	tried attempt
}

// worthRepeating reports whether a turn that has stalled might end otherwise.
func (e *Engine) worthRepeating(a attempt) bool {
	return a.workers != e.o.Workers.Changes() || time.Since(a.at) >= retryStalledEvery
}

// canRest reports whether an instance has nothing to do but to wait for the end of its stall.
func (in *instance) canRest() bool {
	return in.rec != nil && in.index.Stall != nil && !in.retryStalled && in.armed != "" && in.turn == nil &&
		len(in.backlog)+len(in.unsaved)+len(in.effects)+len(in.activities) == 0
}

// rest drops a stalled instance from memory. The caller holds Engine.mu.
func (in *instance) rest() {
	in.e.remove(in)
	in.e.resting[in.id] = resting{in.recovery, in.tried}
}

// rouse gives a new instance what the sidecar has remembered of it. The caller holds Engine.mu.
func (in *instance) rouse() {
	if r, ok := in.e.resting[in.id]; ok {
		delete(in.e.resting, in.id)
		in.recovery, in.tried, in.retryStalled = r.recovery, r.tried, in.e.worthRepeating(r.tried)
	}
}

// staysResting handles the firing of a reminder without a read of the store, if it can.
func (e *Engine) staysResting(id, reminder string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	r, ok := e.resting[id]
	if r.firings++; !ok || r.armed != reminder || !r.slow && r.firings >= slowAfter || e.worthRepeating(r.tried) {
		return false
	}
	e.resting[id] = r
	return true
}
