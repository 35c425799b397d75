package workflow

import (
	"cmp"
	"context"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/mcp/mcpworkflow"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/slots"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// reserveSlot implements activity.Options.Reserve. A sidecar that is being stopped has no slots.
func (b *Block) reserveSlot(ctx context.Context, name string) (release func(), err error) {
	if b.stopping() {
		return nil, workers.ErrNoWorker
	}
	// The wait must not hold up the end of the server.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(b.serving, cancel)()
	reserve := b.pool.Reserve
	if b.o.MCP != nil && mcpworkflow.Reserved(name) {
		reserve = b.pool.Admit
	}
	release, err = reserve(ctx, name)
	if err == nil && b.stopping() {
		release()
		return nil, workers.ErrNoWorker
	}
	return release, err
}

// followLimits applies new limits to the work that waits or runs.
func (b *Block) followLimits(former *resource.Configuration) {
	if !slots.SameLimits(&former.Spec.Workflow, &b.config.Load().Spec.Workflow) {
		b.pool.LimitsChanged()
		b.activities.LimitsChanged()
	}
}

// activityLimits implements activity.Options.Limits.
func (b *Block) activityLimits(name string) []slots.Limit {
	return slots.Limits(&b.config.Load().Spec.Workflow, slots.Work{Name: name})
}

// stopping reports whether the workers only finish their activities, because the app or the sidecar is being stopped, or
// because the app has turned unready.
func (b *Block) stopping() bool {
	return b.leaving.Load() || b.o.Gate.Closed() || b.standby.status.Load().Role == roleFinishing
}

// hashed implements activity.Options.Hashed.
func (b *Block) hashed(name string) bool {
	w := &b.config.Load().Spec.Workflow
	mode := w.ActivityDispatchMode
	for _, l := range w.ActivityConcurrencyLimits {
		if l.Name != name {
			continue
		}
		if (l.Rate != resource.Rate{}) || (l.PerKey != resource.KeyLimit{}) { // only an owner's queue can wait for them
			return false
		}
		mode = cmp.Or(l.DispatchMode, mode)
	}
	return strings.EqualFold(mode, "hashed")
}
