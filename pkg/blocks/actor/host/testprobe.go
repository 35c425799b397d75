package host

import (
	"context"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// Probe implements testapi.Prober.
func (h *Host) Probe(_ context.Context, _ testapi.Probe, s *testapi.Status) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.wakeSweeper() // its timer does not notice a clock jump
	s.Count += h.lastTurn
	for _, t := range h.types {
		if t.pending > 0 && !t.settings.Concurrent {
			s.Add(testapi.Running, fmt.Sprintf("calls of actors of the type %s run", t.name))
		}
	}
	idle := h.longestIdle()
	if idle != nil {
		s.Due(idle.due())
	}
	if h.cleanup.workers > 0 || idle != nil && !idle.due().After(h.o.Clock.Now()) {
		s.Add(testapi.Running, "actors are being deactivated")
	}
}
