package host

import (
	"context"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

// CallAt calls a method of a type with Settings.Unplaced on another sidecar. It makes one attempt, which lasts while
// that sidecar hosts the type. An error comes from that sidecar, the connection or ctx, or says that the host is gone.
func (h *Host) CallAt(ctx context.Context, to placementclient.Host, c Call) (*app.Response, error) {
	header := c.header()
	header[callerHeader], header[callerNamespaceHeader] = h.caller, h.callerNamespace
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if l, ok := h.o.Placement.(Lister); ok {
		defer time.AfterFunc(watchEvery, func() { watchHost(ctx, l, c.Type, to, false, cancel) }).Stop()
	}
	return h.send(ctx, to, &c)
}

// watchHost cancels a call of CallAt when two checks in a row find that its sidecar no longer hosts the type. Thousands
// of such calls can last for hours, so it keeps no goroutine.
func watchHost(ctx context.Context, l Lister, actorType string, callee placementclient.Host, wasGone bool, cancel context.CancelCauseFunc) {
	hosts, err := l.Hosts(ctx, actorType)
	gone := err == nil && !slices.Contains(hosts, callee)
	if gone && wasGone {
		cancel(errHostGone)
	}
	if ctx.Err() == nil {
		time.AfterFunc(watchEvery, func() { watchHost(ctx, l, actorType, callee, gone, cancel) })
	}
}

// unplaced returns the handler of a hosted type with Settings.Unplaced, or nil. Every host serves handovers.
func (h *Host) unplaced(name string) Handler {
	if name == handoverType {
		return handoverCalls{h}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if t := h.types[name]; t != nil && t.hosted && t.settings.Unplaced {
		return t.handler
	}
	return nil
}
