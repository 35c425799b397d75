package engine

import (
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/internal/workflow/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
)

// A stalled instance tries a turn when the workers have changed, and otherwise once in retryStalledEvery, because a
// worker can register code while it is connected. After an uncaught error, it waits for other workers or for a retry.
const retryStalledEvery = 10 * time.Minute

// turnAttempt describes the last turn of an instance.
type turnAttempt struct {
	workers uint64    // Workers.Changes
	at      time.Time // zero if no turn is due after retryStalledEvery
}

// stall records why the waiting events cannot be handled. They stay in the inbox.
func (r *turnRunner) stall(why *protos.ExecutionStalledEvent) error {
	r.retryStalled = false
	if workflowhistory.FailureOf(why) != nil {
		r.last.at = time.Time{}
	}
	if sameStall(r.data.index.Stall.GetExecutionStalled(), why) {
		if len(r.data.unsaved) == 0 {
			return r.protect()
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

// allowStallRetry lets a stalled instance try another turn.
func (r *turnRunner) allowStallRetry() { r.retryStalled = true }

// resumeStall gives a new instance the last attempt of the stall with which it was evicted. s may be nil.
func (r *turnRunner) resumeStall(s *stallState) {
	if s != nil {
		r.last = s.last
	}
	r.retryStalled = s == nil || r.engine.mayResolveStall(s.last)
}

// updateStallRetry lets a stalled instance try another turn, if that might resolve the stall.
func (r *turnRunner) updateStallRetry() {
	r.retryStalled = r.retryStalled || r.engine.mayResolveStall(r.last)
}

// mayResolveStall reports whether a new turn might succeed where an earlier one has stalled.
func (e *Engine) mayResolveStall(a turnAttempt) bool {
	isDue := !a.at.IsZero() && time.Since(a.at) >= retryStalledEvery
	return isDue || a.workers != e.opts.Workers.Changes()
}

// stallLabels say which code a stalled instance waits for.
type stallLabels struct{ workflow, version, reason string }

// stallState is what a sidecar remembers of a stalled instance between its turns.
type stallState struct {
	labels stallLabels
	last   turnAttempt
}

// stallState returns nil unless the instance is stalled and may try another turn.
func (in *instance) stallState() *stallState {
	d := in.data
	if d.index.Stall == nil || !in.state().needsTurn() {
		return nil
	}
	labels := stallLabels{nameOf(d.start), d.index.version, workflowhistory.StallReason(d.index.Stall.GetExecutionStalled())}
	return &stallState{labels, in.turns.last}
}

// countStalled reports how many instances of this sidecar are stalled, for each set of labels.
func (e *Engine) countStalled(report func(workflow, version, reason string, instances int)) {
	counts := make(map[stallLabels]int)
	e.mu.Lock()
	for group, n := range e.stalled.counts {
		counts[group.Value().labels] += n
	}
	for _, d := range e.dormant {
		if d.stall != nil {
			counts[d.stall.labels]++
		}
	}
	e.mu.Unlock()
	for l, n := range counts {
		report(l.workflow, l.version, l.reason, n)
	}
}
