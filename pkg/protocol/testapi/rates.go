package testapi

import (
	"time"

	"github.com/hyperdapr/dapr/pkg/system/semaphores"
)

// RateHandOver is the real time that the work behind a rate gets to begin, once the rate has room.
const RateHandOver = 250 * time.Millisecond

// ProbeRates lets the rates of a Set follow the clock, and reports when one of them has room for a waiter.
func ProbeRates(rates *semaphores.Set, s *Status) {
	next, last := rates.Review()
	s.RateDue(next)
	if time.Since(last) < RateHandOver {
		s.Add(Workflow, "work that has waited for a rate begins")
	}
}

// RateDue notes a time at which a rate has room for waiting work. That counts as a timer of a workflow, so the clock
// skips to it for a client that waits. It ignores the zero time.
func (s *Status) RateDue(t time.Time) {
	if !t.IsZero() {
		s.Timers++
		s.Due(t)
	}
}
