package workflow

import (
	"slices"

	"github.com/hyperdapr/dapr/pkg/blocks/mcp/mcpworkflow"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lanes"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

func runningLimits(l resource.ConcurrencyLimit) lanes.Limits {
	return lanes.Limits{Total: max(l.MaxRunning, 0), PerKey: max(l.PerKey.MaxRunning, 0)}
}

// maxRunning implements engine.Options.MaxRunning.
func (b *Block) maxRunning(workflow string) lanes.Limits {
	for _, l := range b.config.Load().Spec.Workflow.WorkflowConcurrencyLimits {
		if l.Name == workflow {
			return runningLimits(l)
		}
	}
	return lanes.Limits{}
}

// lacksWorker implements engine.Options.LacksWorker.
func (b *Block) lacksWorker(workflow string) bool {
	return b.pool.Count() == 0 && !mcpworkflow.Reserved(workflow)
}

// followMaxRunning wakes the queues after a reload that has changed or removed a limit. A new limit has no queue yet.
func (b *Block) followMaxRunning(former *resource.Configuration) {
	changed := func(l resource.ConcurrencyLimit) bool { return runningLimits(l) != b.maxRunning(l.Name) }
	if b.o.Scheduler != nil && b.o.Actors.Placement() != nil && slices.ContainsFunc(former.Spec.Workflow.WorkflowConcurrencyLimits, changed) {
		b.engine.Recovery().ReviewOwnQueues()
	}
}

// queueHostsChanged wakes the queues that this sidecar has gained. Their former owner may have died, or had other limits.
func (b *Block) queueHostsChanged(change placementclient.HostChange) {
	if change.Gained() {
		b.engine.Recovery().ReviewOwnQueues()
	}
}
