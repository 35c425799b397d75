package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/test/helpers/flows"
)

const queuedTitle = "workflows with a queued activity"

// The goals are for the sidecar's private memory, and for the share of a core that it and the local service use.
const (
	queuedMemoryGoal = memory(300_000_000)
	queuedCPUGoal    = 0.05
)

// queuedWait is how long the CPU time is measured. It covers the slowest periodic work for waiting instances.
const queuedWait = 30 * time.Second

// measureQueued adds the rows about instances whose activity waits for a concurrency limit. The baseline is the same
// sidecar with the one instance whose activity holds the slot.
func (b *bench) measureQueued(ctx context.Context, r *report) error {
	if !b.only.MatchString(queuedTitle) {
		return nil
	}
	h, err := b.configuredHost(ctx, queuedTitle, "{maxConcurrentActivityInvocations: 1}")
	if err != nil {
		return err
	}
	started := 0
	for _, n := range []int{1, b.waiting / 10, b.waiting} {
		fmt.Fprintf(b.progress, "%s: %d instances\n", queuedTitle, n)
		var share float64
		peak, err := h.sidecar.peakUntil(ctx, func(ctx context.Context) (err error) {
			if err := h.startMany(ctx, n-started, flows.Plan{{Chain: 1, Work: 24 * time.Hour}}); err != nil {
				return err
			}
			share, err = h.idleShare()
			return err
		})
		if err != nil {
			return h.sidecar.failed(queuedTitle, err)
		}
		started = max(started, n)
		r.workflows = append(r.workflows, []string{
			fmt.Sprintf("%d %s", n, queuedTitle),
			fmt.Sprintf("at most %s; %.1f %% of a core", peak.megabytes(), 100*share),
			fmt.Sprintf("≤ %s, %.0f %%: %s", queuedMemoryGoal.megabytes(), 100*queuedCPUGoal, met(peak <= queuedMemoryGoal && share <= queuedCPUGoal)),
		})
	}
	return nil
}

// configuredHost returns a host on Redis whose Configuration has a section spec.workflow.
func (b *bench) configuredHost(ctx context.Context, title, workflow string) (*workflowHost, error) {
	config, err := b.workflowConfig(title, workflow)
	if err != nil {
		return nil, err
	}
	return b.workflowHost(ctx, title, redisStore, "--config", config)
}

// workflowConfig writes a Configuration with a section spec.workflow.
func (b *bench) workflowConfig(title, workflow string) (file string, err error) {
	file = filepath.Join(b.home, title+".yaml")
	return file, os.WriteFile(file, []byte("apiVersion: dapr.io/v1alpha1\nkind: Configuration\nmetadata: {name: bench}\nspec: {workflow: "+workflow+"}\n"), 0o600)
}

// startMany starts n instances, 32 at once.
func (h *workflowHost) startMany(ctx context.Context, n int, plan flows.Plan) error {
	starts, ctx := errgroup.WithContext(ctx)
	starts.SetLimit(32)
	for range n {
		starts.Go(func() error {
			_, err := h.start(ctx, plan)
			return err
		})
	}
	return starts.Wait()
}

// idleShare returns the share of a core that the sidecar and the local service use in queuedWait.
func (h *workflowHost) idleShare() (float64, error) {
	measured := h.services.and(h.sidecar)
	before, err := totalCPU(measured)
	if err != nil {
		return 0, err
	}
	time.Sleep(queuedWait)
	after, err := totalCPU(measured)
	return float64(after-before) / float64(queuedWait), err
}
