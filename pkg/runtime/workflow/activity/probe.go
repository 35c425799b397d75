package activity

import (
	"context"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/testhooks"
)

// Probe implements testhooks.Prober.
func (r *Runner) Probe(_ context.Context, _ testhooks.Probe, s *testhooks.Status) {
	r.mu.Lock()
	defer r.mu.Unlock()
	const runs = "the activity %s of the workflow instance %s runs"
	for id, g := range r.instances {
		for _, start := range g.starts {
			what := fmt.Sprintf(runs, start.Event.GetTaskScheduled().GetName(), id)
			if err := start.status.Err; err != nil && start.status.Replica == "" {
				what += " again after: " + err.Error()
			}
			s.Add(testhooks.Workflow, what)
		}
	}
	for k, run := range r.runs {
		select {
		case <-run.done:
		default:
			if g := r.instances[k.instanceID]; g == nil || g.starts[k] == nil { // another sidecar owns the instance, or it was terminated
				s.Add(testhooks.Workflow, fmt.Sprintf(runs, run.name, k.instanceID))
			}
		}
	}
}
