package workflow

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/timeouts"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

var _ testapi.Prober = (*Block)(nil)

// Probe implements testapi.Prober. The scheduler reports the timers.
func (b *Block) Probe(ctx context.Context, p testapi.Probe, s *testapi.Status) {
	s.TimeLimits = timeouts.Any(&b.config.Load().Spec.Workflow)
	b.watcher.Probe(ctx, p, s)
	b.limiter.Probe(ctx, p, s)
	b.activities.Probe(ctx, p, s)
	b.engine.Probe(ctx, p, s)
}
