package workflow

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/testapi"
)

var _ testapi.Prober = (*Block)(nil)

// Probe implements testapi.Prober. The scheduler reports the timers.
func (b *Block) Probe(ctx context.Context, p testapi.Probe, s *testapi.Status) {
	b.activities.Probe(ctx, p, s)
	b.engine.Probe(ctx, p, s)
}
