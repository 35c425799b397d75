package engine

import (
	"strings"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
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
	if sameStall(r.data.index.Stall.GetExecutionStalled(), why) {
		if len(r.data.unsaved) == 0 {
			return r.recovery.arm()
		}
		return r.committer.flush()
	}
	r.engine.opts.Log.Warn("a workflow instance is stalled, and goes on when the cause is removed", "instance", r.id, "reason", why.GetDescription())
	e := eventAt(r.engine.opts.Clock.Now())
	e.EventType = &protos.HistoryEvent_ExecutionStalled{ExecutionStalled: why}
	return r.committer.commit(change{Change: record.Change{History: []*event{e}}, saveRest: true})
}

// sameStall reports whether a stall has the same cause as the recorded one, which may be nil.
func sameStall(recorded, next *protos.ExecutionStalledEvent) bool {
	if recorded == nil || recorded.GetReason() != next.GetReason() {
		return false
	}
	if next.GetReason() == protos.StalledReason_PAYLOAD_SIZE_EXCEEDED {
		// The description has the size of the history, which grows with each stall that is recorded.
		return true
	}
	return recorded.GetDescription() == next.GetDescription()
}

// updateStallRetry lets a stalled instance try another turn, if that might resolve the stall.
func (r *turnRunner) updateStallRetry() {
	if !r.retryStalled {
		r.retryStalled = r.engine.mayResolveStall(r.last)
	}
}

// mayResolveStall reports whether a new turn might succeed where an earlier one has stalled.
func (e *Engine) mayResolveStall(a turnAttempt) bool {
	return a.workers != e.opts.Workers.Changes() || time.Since(a.at) >= retryStalledEvery
}

// stalledInstance is all that a sidecar remembers of a stalled instance between its turns.
type stalledInstance struct {
	last  turnAttempt
	stall stallLabels
}

// evictStalled drops an instance from memory that only waits for the end of its stall. The caller holds mu.
func (e *Engine) evictStalled(in *instance) {
	e.remove(in)
	e.stalled[in.id] = stalledInstance{in.turns.last, in.stall}
}

// restoreStalled gives a new instance what evictStalled has kept of it. The caller holds mu.
func (e *Engine) restoreStalled(in *instance) {
	if s, ok := e.stalled[in.id]; ok {
		delete(e.stalled, in.id)
		in.stall = s.stall
		in.turns.last = s.last
		in.turns.retryStalled = e.mayResolveStall(s.last)
	}
}

func (e *Engine) isEvictedAsStalled(id string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	_, ok := e.stalled[id]
	return ok
}

// resolvableStalls returns the stalled instances that may be due for another turn.
func (e *Engine) resolvableStalls() (ids []string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for id, s := range e.stalled {
		if e.mayResolveStall(s.last) {
			ids = append(ids, id)
		}
	}
	for id, in := range e.instances {
		// Without a goroutine, the fields of the instance do not change.
		if in.stall.reason != "" && !in.mailbox.hasGoroutine() && in.state() == stateStalled && e.mayResolveStall(in.turns.last) {
			ids = append(ids, id)
		}
	}
	return ids
}

// stallLabels say which code a stalled instance waits for. They are zero for any other instance.
type stallLabels struct{ workflow, version, reason string }

func stallLabelsOf(d *mutableState) stallLabels {
	why := d.index.Stall.GetExecutionStalled()
	if why == nil {
		return stallLabels{}
	}
	return stallLabels{d.start.GetExecutionStarted().GetName(), d.index.version, stallReason(why)}
}

// stallReason returns the word for a stall in metrics and lifecycle events, or "" for nil.
func stallReason(why *protos.ExecutionStalledEvent) string {
	if why == nil {
		return ""
	}
	if _, ok := workflowhistory.MismatchOf(why); ok && why.GetReason() == protos.StalledReason_PATCH_MISMATCH {
		return "code_mismatch"
	}
	return strings.ToLower(why.GetReason().String())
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
