package actor

import (
	"context"
	"maps"
	"slices"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// yieldWhileDown leaves each type to its other hosts while this replica is only a last resort, until ctx ends. A type
// without another host stays, because its calls would fail anyway, and its timers would be lost.
func (b *Block) yieldWhileDown(ctx context.Context) {
	b.o.App.Follow(ctx, func(lasting context.Context, state app.State) {
		rule := state.Rules().Actors
		if rule == app.Take {
			b.change(ctx, func() { b.yielded = nil })
		}
		for again := rule == app.LastResort; again; again = backoff.Sleep(lasting, successorPoll) {
			if shared := b.sharedTypes(lasting); len(shared) > 0 {
				b.log.Warn("other replicas get the actor types " + list(shared) + ", because " + b.o.App.Describe(state))
				b.change(ctx, func() { b.yielded = slices.AppendSeq(b.yielded, maps.Keys(shared)) })
			}
		}
	})
}

// sharedTypes returns the hosted types that another sidecar hosts too.
func (b *Block) sharedTypes(ctx context.Context) map[string]*declaration {
	b.mu.Lock()
	types := maps.Clone(b.hosted)
	b.mu.Unlock()
	maps.DeleteFunc(types, func(name string, _ *declaration) bool {
		hosts, _ := b.placement.Hosts(ctx, name) // Without tables, no other host is known.
		return !slices.ContainsFunc(hosts, func(h placementclient.Host) bool { return !h.Local })
	})
	return types
}
