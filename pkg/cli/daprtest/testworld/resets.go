package testworld

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testops"
)

// resets remembers what the resets of an environment have found. Its zero value is ready to use.
type resets struct {
	mu   sync.Mutex
	done bool
	// startupJobs are those that the first reset has found. Tests reset before they begin, so the apps have registered them.
	startupJobs []string
	// deleted has the jobs and reminders that the last reset has deleted.
	deleted []string
}

// reset resets the environment, except for the jobs that the request keeps.
func (r *resets) reset(ctx context.Context, ops *testops.Ops, timeout time.Duration, in ResetRequest) (ResetAnswer, error) {
	names, err := ops.JobNames(ctx)
	if err != nil {
		return ResetAnswer{}, fmt.Errorf("the reset has not begun: %w", err)
	}
	keep := in.KeepJobs
	if startup := r.noteJobs(names.Jobs); in.KeepStartupJobs {
		keep = union(keep, startup)
	}
	kept, err := ops.ResetKeeping(ctx, timeout, keep)
	if err != nil {
		return ResetAnswer{}, err
	}
	deleted := slices.DeleteFunc(union(names.Jobs, names.Reminders), func(name string) bool { return slices.Contains(kept, name) })

	r.mu.Lock()
	defer r.mu.Unlock()
	r.deleted = deleted
	return ResetAnswer{KeptJobs: kept, DeletedJobs: deleted}, nil
}

// noteJobs takes the jobs before a reset, and returns those before the first one.
func (r *resets) noteJobs(jobs []string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.done {
		r.done = true
		r.startupJobs = jobs
	}
	return r.startupJobs
}

// report names what the last reset has deleted, because a failed test may have relied on it.
func (r *resets) report() []Section {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.deleted) == 0 {
		return nil
	}
	title := fmt.Sprintf("Jobs and reminders that the last reset has deleted (%d)", len(r.deleted))
	return []Section{{title, r.deleted[:min(len(r.deleted), maxReported)]}}
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}
