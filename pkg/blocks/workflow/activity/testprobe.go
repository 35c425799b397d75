package activity

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// inTransit is how long an activity may be on its way to a worker, so that only its owner knows of it.
const inTransit = 500 * time.Millisecond

// probe implements Runner.Probe.
func (d *dispatcher) probe(ctx context.Context, s *testapi.Status) {
	atRate := d.queuesAtRate(ctx)
	d.mu.Lock()
	defer d.mu.Unlock()
	const runs = "the activity %s of the workflow instance %s runs"
	for id, g := range d.instances {
		for _, start := range g.starts {
			if start.held && g.suspended {
				continue
			}
			// A task of a failed instance is about to be dropped, so the clock must not jump to its turn.
			hasFailed := start.end != nil && start.end.Failed
			if l := d.laneOf(start); l != nil && !hasFailed && d.probeLane(l, atRate[l.queue], s) {
				continue
			}
			what := fmt.Sprintf(runs, d.targetOf(start).name, id)
			if status := d.statusOf(start); status.Err != nil && status.Replica == "" {
				what += " again after: " + status.Err.Error()
			} else if d.o.Clock.Since(status.Since) < inTransit {
				s.InTransit = true
			}
			s.Add(testapi.Workflow, what)
		}
	}
	// mu stays locked, so that the starts and the runs are read at one moment. Otherwise a task could be missed in both.
	d.local.eachUnfinished(func(k key, name string) {
		// Another sidecar owns the instance, the instance was terminated, or a former owner has started the task.
		if own := d.startOf(k); k.appID != d.o.AppID || own == nil || own.held {
			s.Add(testapi.Workflow, fmt.Sprintf(runs, name, k.instanceID))
		}
	})
}

// queuesAtRate returns the queues that wait for the rate of their activity. The rate reports when it has room.
func (d *dispatcher) queuesAtRate(ctx context.Context) map[*queue]bool {
	d.mu.Lock()
	queues := slices.Collect(maps.Values(d.queues))
	d.mu.Unlock()
	atRate := make(map[*queue]bool)
	for _, q := range queues {
		atRate[q] = slots.WaitsForRate(q.name, d.sharedReports(ctx, q.queueKey))
	}
	return atRate
}

// probeLane lets a lane follow the clock, and reports whether it only waits for a rate. The caller holds mu.
func (d *dispatcher) probeLane(l *lane, queueAtRate bool, s *testapi.Status) bool {
	if !l.rests() {
		// One replica may wait for the rate while the last reservation of another is still on its way.
		return queueAtRate && d.o.Clock.Since(l.queue.moved) >= testapi.RateHandOver
	}
	switch until := l.refusal.until; {
	case until.IsZero():
		return false
	case !until.After(d.o.Clock.Now()):
		l.wake()
		return false
	default:
		d.awaitRate(l)
		s.RateDue(until)
		return true
	}
}
