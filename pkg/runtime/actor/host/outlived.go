package host

import (
	"context"
	"time"
)

// outlivedTimeout limits how long an activation waits for the store to say whether the app has an outdated instance.
const outlivedTimeout = time.Second

// noteOutlived makes the app forget an inactive actor before its turn, if an instance may have outlived an earlier
// sidecar and missed writes. Otherwise that instance would respond from its cache, until package fenced rejects a write.
func (h *Host) noteOutlived(ctx context.Context, a Actor, m *mailbox) {
	if h.o.ForgetsOutlived == nil || !h.o.ForgetsOutlived(a.Type) || h.Active(a) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, outlivedTimeout)
	defer cancel()
	if h.o.State.Outlived(ctx, a.Type, a.ID) {
		h.mu.Lock()
		defer h.mu.Unlock()
		m.remembered = true
	}
}
