package engine

import (
	"context"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/testhooks"
)

// Probe implements testhooks.Prober. Clients count as waiters at the instance's owner, and not where they have called, so
// that none counts after the end of its instance.
func (e *Engine) Probe(_ context.Context, _ testhooks.Probe, s *testhooks.Status) {
	e.mu.Lock()
	defer e.mu.Unlock()
	s.Count += e.wakings
	stalled := func(id string) {
		s.Add(testhooks.Waiting, fmt.Sprintf("the workflow instance %s is stalled: the log of the sidecar says why", id))
	}
	for id := range e.resting {
		stalled(id)
	}
	for id, in := range e.instances {
		// Without a goroutine, the fields of the instance do not change.
		if in.attended || in.unfinished() {
			what := fmt.Sprintf("the workflow instance %s runs", id)
			if t := in.troubles[ownWork]; t != nil {
				what += " again after: " + t.Error
			}
			s.Add(testhooks.Workflow, what)
		} else if in.rec != nil && in.index.Stall != nil && in.index.Ended == nil {
			stalled(id)
		}
		if in.attended || in.start == nil {
			continue
		}
		for _, r := range in.backlog {
			if r.waits && !r.isAbandoned() {
				s.Waiters++
			}
		}
	}
}

// unfinished reports whether the instance goes on without a timer, an event or the result of an activity.
func (in *instance) unfinished() bool {
	if in.rec == nil {
		return in.doubt != nil || len(in.backlog) > 0
	}
	return in.turn != nil || in.runnable() || len(in.unsaved)+len(in.effects) > 0
}
