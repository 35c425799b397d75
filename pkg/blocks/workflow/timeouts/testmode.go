package timeouts

import (
	"context"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

// handOver is the real time that a failure and its free slot get to reach other sidecars.
const handOver = 250 * time.Millisecond

// testState is what "dapr test" needs to know of a wait.
type testState struct {
	// offset is how far the clock was ahead when it began.
	offset time.Duration
	// unprobed says that the clock does not know of it yet.
	unprobed bool
}

// unknownJump returns how far the clock has jumped without knowing of the wait. That takes none of its time.
func (t *testState) unknownJump(now time.Time) time.Duration {
	if !t.unprobed {
		return 0
	}
	return max(time.Until(now)-t.offset, 0)
}

// track lets Probe see a wait until forget is called.
func (w *Watcher) track(own *wait) (forget func()) {
	if w.waits == nil {
		return func() {}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	own.testState = testState{offset: time.Until(w.clock.Now()), unprobed: true}
	w.waits[own] = struct{}{}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.waits, own)
	}
}

// Probe implements testapi.Prober. It reports the limits as due times. Package activity reports what runs.
func (w *Watcher) Probe(_ context.Context, _ testapi.Probe, s *testapi.Status) {
	defer w.Review() // the clock may have jumped
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.clock.Now()
	for own := range w.waits {
		own.used -= own.unknownJump(now)
		own.unprobed = false
		limit := w.limitOf(own.task.name).Duration
		switch left := limit - own.elapsed(now); {
		case limit == 0:
		case left <= 0:
			w.lastTimeout = time.Now()
		default:
			s.Due(now.Add(left))
		}
	}
	if time.Since(w.lastTimeout) < handOver {
		s.InTransit = true
	}
}
