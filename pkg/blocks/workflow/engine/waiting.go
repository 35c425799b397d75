package engine

import (
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/memory/budget"
)

const (
	whyDeferred    = "a turn waits in the state store, because earlier turns fill the sidecar's memory budget"
	deferredRemedy = "restart the worker if it hangs; otherwise wait, raise the concurrency limits of workflows, or add a replica"
	// Deferred turns need attention if none of a workflow has begun for stuckAfter.
	stuckAfter = time.Minute
)

// bottleneck describes a budget to the user.
type bottleneck struct {
	*budget.Budget
	label, why, remedy string
}

func (e *Engine) bottlenecks() []bottleneck {
	return []bottleneck{
		{
			e.intake.permits, "store", "the instance waits to be loaded, because the state store is busy with others",
			"wait, check the store's server, or raise the size of its connection pool",
		},
		{
			e.loads, "memory", "the instance waits to be loaded, because other large histories are being read",
			"wait, check the store's server, or raise the sidecar's memory limit",
		},
		{e.turns, "turn", whyDeferred, deferredRemedy},
	}
}

// waitsOf describes the budgets for which an instance waits.
func (e *Engine) waitsOf(id string) (all []Trouble) {
	for _, b := range e.bottlenecks() {
		if waited, ok := b.Waited(id); ok {
			all = append(all, Trouble{Error: b.why, Remedy: b.remedy, Since: e.opts.Clock.Now().Add(-waited)})
		}
	}
	return all
}

// StuckTurns returns a symptom for each queue of deferred turns that does not move.
func (e *Engine) StuckTurns() (found []symptom.Symptom) {
	for _, b := range e.turns.Backlogs() {
		if b.Unmoved >= stuckAfter {
			found = append(found, symptom.Symptom{
				Subject: symptom.Subject{Kind: symptom.Queue, Name: b.Name, Reason: "workflow"}, Error: whyDeferred + ": " + deferredRemedy,
				Count: b.Count, Since: e.opts.Clock.Now().Add(-b.Unmoved), Instance: b.ID,
			})
		}
	}
	return found
}

// DeferredTurns counts the turns that wait in the state store, because earlier ones fill the memory budget.
func (e *Engine) DeferredTurns() int { return e.turns.AllWaiting() }
