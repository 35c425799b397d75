package host

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// Resident is the Handler of a concurrent type that keeps its actors in memory itself. An actor may move just
// after its call was routed. So the handler adds an actor to its own table first, and then checks Host.Owns.
type Resident interface {
	// Release forgets the actors of a type for which gone is true, because the sidecar hosts them no more. Their
	// calls should fail with ErrMoved if they have had no effect. It must return soon after ctx has ended.
	Release(ctx context.Context, actorType string, gone func(id string) bool)
	// Count returns the number of actors of a type that are in memory.
	Count(actorType string) int
}

// Owns reports whether this sidecar hosts an actor at the moment.
func (h *Host) Owns(a Actor) bool { return h.Hosts(a.Type) && h.o.Placement.Owns(a.Type, a.ID) }

// concurrent returns the handler of a hosted type with Settings.Concurrent, or nil.
func (h *Host) concurrent(name string) Handler {
	h.mu.Lock()
	defer h.mu.Unlock()
	if t := h.types[name]; t != nil && t.hosted && t.settings.Concurrent {
		return t.handler
	}
	return nil
}

// runAtOnce runs a call of a concurrent type.
func (h *Host) runAtOnce(ctx context.Context, handler Handler, c *Call) (*app.Response, error) {
	if !h.o.Placement.Owns(c.Type, c.ID) {
		return nil, ErrMoved
	}
	return handler.Turn(ctx, c)
}

// residents returns the handlers that implement Resident, by the name of their type.
func (h *Host) residents() map[string]Resident {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := make(map[string]Resident)
	for name, t := range h.types {
		if r, ok := t.handler.(Resident); ok && t.settings.Concurrent {
			all[name] = r
		}
	}
	return all
}

// release tells the residents which of their actors have left.
func (h *Host) release(ctx context.Context, gone func(actorType, id string) bool) {
	for name, r := range h.residents() {
		r.Release(ctx, name, func(id string) bool { return gone(name, id) })
	}
}
