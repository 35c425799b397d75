package engine

import (
	"strings"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/internal/workflowhistory"
)

// A stalled instance tries a turn when the workers have changed, and otherwise once in retryStalledEvery, because a
// worker can register code while it is connected.
const retryStalledEvery = 10 * time.Minute

// turnAttempt describes the last turn of an instance.
type turnAttempt struct {
	workers uint64 // Workers.Changes
	at      time.Time
}

// stall records why the waiting events cannot be handled. They stay in the inbox.
func (r *turnRunner) stall(why *protos.ExecutionStalledEvent) error {
	r.retryStalled = false
	c := change{saveRest: true}
	// The size in a description grows with the event that records it.
	if last := r.data.index.Stall.GetExecutionStalled(); last == nil || last.GetReason() != why.GetReason() ||
		why.GetReason() != protos.StalledReason_PAYLOAD_SIZE_EXCEEDED && last.GetDescription() != why.GetDescription() {
		r.engine.opts.Log.Warn("a workflow instance is stalled, and goes on when the cause is removed", "instance", r.id, "reason", why.GetDescription())
		e := eventAt(r.engine.opts.Clock.Now())
		e.EventType = &protos.HistoryEvent_ExecutionStalled{ExecutionStalled: why}
		c.History = []*event{e}
	} else if len(r.data.unsaved) == 0 {
		return r.recovery.arm()
	}
	return r.committer.commit(c)
}

// updateStallRetry lets a stalled instance try another turn, if that might end otherwise.
func (r *turnRunner) updateStallRetry() {
	r.retryStalled = r.retryStalled || r.engine.mayResolveStall(r.last)
}

// mayResolveStall reports whether a turn that has stalled might end otherwise.
func (e *Engine) mayResolveStall(a turnAttempt) bool {
	return a.workers != e.opts.Workers.Changes() || time.Since(a.at) >= retryStalledEvery
}

// stalledInstance is all that a sidecar remembers of a stalled instance between its turns.
type stalledInstance struct {
	reminder recoveryReminder
	last     turnAttempt
	stall    stallLabels
}

// evictStalled drops an instance from memory that only waits for the end of its stall. The caller holds mu.
func (e *Engine) evictStalled(in *instance) {
	e.remove(in)
	e.stalled[in.id] = stalledInstance{in.recovery.reminder, in.turns.last, in.stall}
}

// restoreStalled gives a new instance what evictStalled has kept of it. The caller holds mu.
func (e *Engine) restoreStalled(in *instance) {
	if s, ok := e.stalled[in.id]; ok {
		delete(e.stalled, in.id)
		in.stall = s.stall
		in.recovery.reminder, in.turns.last, in.turns.retryStalled = s.reminder, s.last, e.mayResolveStall(s.last)
	}
}

// handleEvictedFiring handles the firing of a reminder without a read of the store, if it can.
func (e *Engine) handleEvictedFiring(id, reminder string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	s, ok := e.stalled[id]
	r := &s.reminder
	if r.firings++; !ok || r.name != reminder || !r.slow && r.firings >= slowAfter || e.mayResolveStall(s.last) {
		return false
	}
	e.stalled[id] = s
	return true
}

// stallLabels say which code a stalled instance waits for. They are zero for any other instance.
type stallLabels struct{ workflow, version, reason string }

func stallLabelsOf(d *mutableState) stallLabels {
	why := d.index.Stall.GetExecutionStalled()
	if why == nil {
		return stallLabels{}
	}
	reason := strings.ToLower(why.GetReason().String())
	if _, ok := workflowhistory.MismatchOf(why); ok && why.GetReason() == protos.StalledReason_PATCH_MISMATCH {
		reason = "code_mismatch"
	}
	return stallLabels{d.start.GetExecutionStarted().GetName(), d.index.version, reason}
}

// countStalled reports how many instances of this sidecar are stalled, for each set of labels.
func (e *Engine) countStalled(report func(workflow, version, reason string, instances int)) {
	counts := make(map[stallLabels]int)
	e.mu.Lock()
	for _, s := range e.stalled {
		counts[s.stall]++
	}
	for _, in := range e.instances {
		if in.stall.reason != "" {
			counts[in.stall]++
		}
	}
	e.mu.Unlock()
	for l, n := range counts {
		report(l.workflow, l.version, l.reason, n)
	}
}
