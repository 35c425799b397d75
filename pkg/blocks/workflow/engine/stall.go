package engine

import (
	"time"
	"unique"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
)

// A stalled instance tries a turn when the workers have changed, and otherwise once in retryStalledEvery, because a
// worker can register code while it is connected. After an uncaught error, it waits for other workers or for a retry.
const retryStalledEvery = 10 * time.Minute

// stall records why the waiting events cannot be handled. They stay in the inbox.
func (r *turnRunner) stall(why *protos.ExecutionStalledEvent) error {
	r.wait.reason = forCode
	if workflowhistory.FailureOf(why) != nil {
		r.wait.until = time.Time{}
	}
	if sameStall(r.data.index.Stall.GetExecutionStalled(), why) {
		if len(r.data.unsaved) == 0 {
			return r.protect()
		}
		return r.committer.flush()
	}
	r.engine.opts.Observer.Stalled(r.data.start, why)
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
func (r *turnRunner) allowStallRetry() {
	if r.wait.reason == forCode || r.wait.reason == forWorker {
		r.wait.reason = forNothing
	}
}

// updateStallRetry lets a stalled instance try another turn, if that might resolve the stall.
func (r *turnRunner) updateStallRetry() {
	if r.wait.mayTryAgain(r.engine.opts.Workers.Changes()) {
		r.allowStallRetry()
	}
}

// stallLabels say which code a stalled instance waits for.
type stallLabels struct{ workflow, version, reason string }

// stallLabels returns zero unless the instance is stalled and may try another turn.
func (d *mutableState) stallLabels(state instanceState) (none unique.Handle[stallLabels]) {
	if d.index.Stall == nil || !state.needsTurn() {
		return none
	}
	return unique.Make(stallLabels{nameOf(d.start), d.index.version, workflowhistory.StallReason(d.index.Stall.GetExecutionStalled())})
}

// countStalled reports how many instances of this sidecar are stalled, for each set of labels.
func (e *Engine) countStalled(report func(workflow, version, reason string, instances int)) {
	counts := make(map[stallLabels]int)
	e.mu.Lock()
	for shared, n := range e.waits.counts {
		counts[shared.Value().stall.Value()] += n
	}
	for _, w := range e.waits.single {
		if w.isStalled() {
			counts[w.stall.Value()]++
		}
	}
	e.mu.Unlock()
	for l, n := range counts {
		report(l.workflow, l.version, l.reason, n)
	}
}
