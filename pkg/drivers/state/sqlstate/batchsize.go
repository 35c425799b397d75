package sqlstate

import (
	"math"
	"time"
)

const (
	// batchTime is about how long a batch may take. Its calls have a timeout, so what a slow server cannot do in that
	// time must wait outside the driver.
	batchTime = 300 * time.Millisecond
	// maxBatchCalls bounds the calls that are already admitted when a fast server becomes slow.
	maxBatchCalls = 32
)

// batchSize estimates how many calls fit into batchTime. It assumes that a batch takes longer in proportion to its calls.
// If a single call takes 100 ms, the size becomes 3. It stays there if the server needs that time for each call, and goes
// on to 9 and 27 if the time is that of the network.
type batchSize struct {
	calls     int
	confirmed time.Time // when a batch last showed that so many fit
}

func (b *batchSize) get() int { return max(1, b.calls) }

func (b *batchSize) succeeded(calls int, began time.Time) { b.update(fitting(calls, began)) }

// failed counts a batch as one call, because it has ended no more than that in the usual way. A quick failure is no
// reason to grow.
func (b *batchSize) failed(began time.Time) {
	if fit := fitting(1, began); fit < b.calls {
		b.update(fit)
	}
}

// update ignores a small or slow batch as long as others confirm the size.
func (b *batchSize) update(fit int) {
	if now := time.Now(); fit >= b.calls || now.Sub(b.confirmed) > batchTime {
		b.calls = fit
		b.confirmed = now
	}
}

func fitting(calls int, began time.Time) int {
	took := max(time.Since(began), time.Microsecond)
	return int(min(maxBatchCalls, math.Ceil(float64(calls)*float64(batchTime)/float64(took))))
}

// updateMeanSize weights the kinds by their calls, so that quick reads do not let in many slow writes. The caller
// holds s.mu.
func (s *Sharer) updateMeanSize() {
	var calls, batches float64
	for i := range s.lanes {
		l := &s.lanes[i]
		calls += float64(l.calls)
		batches += float64(l.calls) / float64(l.size.get())
	}
	if calls > 0 {
		s.meanSize = calls / batches
	}
}

// MaxInFlight tells the sidecar how many calls to admit: a batch for each connection, and one for the next that is free.
func (s *Sharer) MaxInFlight() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return (s.Server.Connections()+1)*max(1, int(math.Round(s.meanSize))) + s.lockedOut()
}

// AdaptsToServer tells the sidecar that MaxInFlight follows the server's speed.
func (*Sharer) AdaptsToServer() {}

// lockedOut counts the calls that wait for a locked row without a connection. They must not take the places of other
// calls, or one popular row would stop the whole store. The caller holds s.mu.
func (s *Sharer) lockedOut() (calls int) {
	if len(s.locked) == 0 {
		return 0
	}
	for _, c := range s.lanes[writing].waiting {
		if s.needsLockedKey(c) {
			calls++
		}
	}
	return calls
}
