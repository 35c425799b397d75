package actor

import (
	"context"
	"slices"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

// InternalType is a type of the sidecar's own actors. Its name begins with "dapr.internal.". Its calls never reach
// the app, and get no span. The app's health, access rules and Resiliency do not apply to them: the Handler decides
// from Call.Caller who may call.
type InternalType struct {
	Name     string
	Settings host.Settings
	// Handler also gets the firings of the type's reminders, as calls with a Reminder. After an error that wraps
	// host.ErrNotRun, a firing is redelivered without counting as a failure.
	Handler host.Handler
}

// HostInternal replaces the internal types that this sidecar hosts, and tells placement and the scheduler. It drains
// and deactivates the actors of the removed types, until the context ends. Calls must not overlap.
func (b *Block) HostInternal(ctx context.Context, types ...InternalType) {
	if b.placement == nil {
		return
	}
	var names []string
	for _, t := range types {
		b.host.Register(t.Name, t.Settings, t.Handler)
		names = append(names, t.Name)
	}
	b.mu.Lock()
	gone := slices.DeleteFunc(b.internal, func(name string) bool { return slices.Contains(names, name) })
	b.internal = names
	b.placement.SetTypes(slices.Concat(b.reported, names))
	b.mu.Unlock()
	b.announce()
	b.host.Unregister(ctx, gone...)
}

// report tells placement the app's types, together with the internal ones.
func (b *Block) report(types []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reported = types
	b.o.Work.AddActorTypes(types)
	b.placement.SetTypes(slices.Concat(types, b.internal))
}

// Host returns the host of all actors, or nil if the sidecar has no placement.
func (b *Block) Host() *host.Host { return b.host }

// Placement returns the client of placement, or nil if the sidecar has none.
func (b *Block) Placement() *placementclient.Client { return b.placement }
