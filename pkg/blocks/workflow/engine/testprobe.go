package engine

import (
	"context"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// Probe implements testapi.Prober. A waiting client is counted at the instance's owner, and not at the sidecar that
// it has called, so that it stops counting as soon as the instance ends.
func (e *Engine) Probe(_ context.Context, _ testapi.Probe, s *testapi.Status) {
	reviewing := e.recovery.Reviewing()
	busy, count := e.queues.Activity()
	s.Count += count
	if busy || reviewing {
		s.Add(testapi.Workflow, "a queue of workflow instances advances")
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	s.Count += e.mailboxes.wakeups
	for id, w := range e.waits.all(anyWait) {
		if w.isStalled() {
			s.Add(testapi.Waiting, fmt.Sprintf("the workflow instance %s is stalled: the log of the sidecar says why", id))
		}
		if w.reason == forWorker || w.reason == forPermit {
			s.Add(testapi.Workflow, fmt.Sprintf("the workflow instance %s waits for a worker", id))
		}
	}
	for id, in := range e.instances {
		// Without a goroutine, the fields of the instance do not change.
		hasGoroutine := in.mailbox.hasGoroutine()
		if hasGoroutine || in.hasPendingWork() {
			what := fmt.Sprintf("the workflow instance %s runs", id)
			if err := in.lastError(ownWork); err != "" {
				what += " again after: " + err
			}
			s.Add(testapi.Workflow, what)
		}
		if hasGoroutine || in.data.start == nil && !in.evictedAtRest {
			continue
		}
		for _, r := range in.requests {
			if r.isWaiter && !r.isAbandoned() {
				s.Waiters++
			}
		}
	}
}

// hasPendingWork reports whether the instance will make progress without a timer, an event or an activity's result.
func (in *instance) hasPendingWork() bool {
	if !in.data.loaded() {
		return in.needsLoad() && !in.evictedAtRest
	}
	return in.state().runnable() || len(in.data.unsaved)+len(in.outbox.messages) > 0
}
