package activity

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/daprtest/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/internal/slots"
)

// inTransit is how long an activity may be on its way to a worker, so that only its owner knows of it.
const inTransit = 500 * time.Millisecond

// Probe implements testhooks.Prober.
func (r *Runner) Probe(ctx context.Context, _ testhooks.Probe, s *testhooks.Status) {
	atRate := r.queuesAtRate(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	const runs = "the activity %s of the workflow instance %s runs"
	for id, g := range r.instances {
		for _, start := range g.starts {
			if start.held && g.suspended {
				continue
			}
			// A task of an ended execution is about to be dropped, so the clock must not jump to its turn.
			if l := r.laneOf(start); l != nil && start.end == nil && r.probeLane(l, atRate[l.queue], s) {
				continue
			}
			what := fmt.Sprintf(runs, r.targetOf(start).name, id)
			if status := r.statusOf(start); status.Err != nil && status.Replica == "" {
				what += " again after: " + status.Err.Error()
			} else if r.o.Clock.Since(status.Since) < inTransit {
				s.InTransit = true
			}
			s.Add(testhooks.Workflow, what)
		}
	}
	for k, run := range r.runs {
		select {
		case <-run.done:
		default:
			// Another sidecar owns the instance, it was terminated, or a former owner has started the task.
			if own := r.startOf(k); k.appID != r.o.AppID || own == nil || own.held {
				s.Add(testhooks.Workflow, fmt.Sprintf(runs, run.name, k.instanceID))
			}
		}
	}
}

// queuesAtRate returns the queues that wait for the rate of their activity. The rate reports when it has room.
func (r *Runner) queuesAtRate(ctx context.Context) map[*queue]bool {
	r.mu.Lock()
	queues := slices.Collect(maps.Values(r.queues))
	r.mu.Unlock()
	atRate := make(map[*queue]bool)
	for _, q := range queues {
		atRate[q] = slots.WaitsForRate(q.name, r.sharedReports(ctx, q.queueKey))
	}
	return atRate
}

// probeLane lets a lane follow the clock, and reports whether it only waits for a rate. The caller holds mu.
func (r *Runner) probeLane(l *lane, queueAtRate bool, s *testhooks.Status) bool {
	if !l.rests() {
		// One replica may wait for the rate while the last reservation of another is still on its way.
		return queueAtRate && r.o.Clock.Since(l.queue.moved) >= testhooks.RateHandOver
	}
	switch until := l.refusal.until; {
	case until.IsZero():
		return false
	case !until.After(r.o.Clock.Now()):
		l.wake()
		return false
	default:
		r.awaitRate(l)
		s.RateDue(until)
		return true
	}
}
