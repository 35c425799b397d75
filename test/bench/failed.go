package main

import (
	"context"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/flows"
)

const failedTitle = "workflows after a failure"

// Instances cost as much as those with a timer if they need at most failedMemoryGoal times their memory, and at most
// failedCPUGoal of a core more.
const failedMemoryGoal, failedCPUGoal = 1.1, 0.005

// idleCost is what waiting instances cost. total and share include the local service, whose scheduler keeps the timers.
type idleCost struct {
	sidecar, total memory
	share          float64
}

// measureFailed compares instances that pause between attempts, or are stalled, with as many that wait for a timer.
func (b *bench) measureFailed(ctx context.Context, r *report) error {
	if !b.only.MatchString(failedTitle) || b.isDapr() {
		return nil
	}
	failing := flows.Plan{{Chain: 1, Fails: true}}
	var baseline idleCost
	for i, kind := range []struct {
		title, settings, status string
		plan                    flows.Plan
	}{
		{"workflows with a timer", "{}", "RUNNING", flows.Plan{{Chain: 1}, {Timer: 24 * time.Hour}}},
		{"workflows between attempts", "{activityRetries: [{interval: 24h}]}", "RUNNING", failing},
		{"stalled workflows", "{onFailure: [{action: stall}]}", "STALLED", failing},
	} {
		fmt.Fprintf(b.progress, "%s: %d %s\n", failedTitle, b.waiting, kind.title)
		h, err := b.configuredHost(ctx, kind.title, kind.settings)
		if err != nil {
			return err
		}
		cost, err := h.idleCostOf(ctx, b.waiting, kind.plan, kind.status)
		if err != nil {
			return h.sidecar.failed(kind.title, err)
		}
		goal := ""
		if i == 0 {
			baseline = cost
		} else {
			goal = "as with a timer: " + met(float64(cost.total) <= failedMemoryGoal*float64(baseline.total) && cost.share <= baseline.share+failedCPUGoal)
		}
		r.workflows = append(r.workflows, []string{
			fmt.Sprintf("%d %s", b.waiting, kind.title),
			fmt.Sprintf("%s, of which the sidecar has %s; %.2f %% of a core", cost.total.megabytes(), cost.sidecar.megabytes(), 100*cost.share), goal,
		})
	}
	return nil
}

// idleCostOf starts n instances, which must come to rest with a status.
func (h *workflowHost) idleCostOf(ctx context.Context, n int, plan flows.Plan, status string) (cost idleCost, err error) {
	if err := h.startMany(ctx, n, plan); err != nil {
		return cost, err
	}
	time.Sleep(queuedWait / 3) // The last activities end, and their instances leave the memory.
	page, err := h.list(ctx, workflowapi.Query{Statuses: []string{status}})
	if err != nil {
		return cost, err
	}
	if page.Total != n {
		return cost, fmt.Errorf("%d of %d instances are %s", page.Total, n, status)
	}
	if cost.share, err = h.idleShare(); err != nil {
		return cost, err
	}
	for _, p := range h.services.and(h.sidecar) {
		used, err := memoryOf(p.pid())
		if err != nil {
			return cost, err
		}
		cost.total += used
		if p == h.sidecar {
			cost.sidecar = used
		}
	}
	return cost, nil
}
