package delivery

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
)

const (
	// maxSlots is how far a topic's concurrency limit usually grows while all events that the app is handling are slow.
	// A subscription with large batches or a high initial limit can exceed maxSlots.
	maxSlots = 100
	// stallPerSlot and longestStall set how long the app may finish no event before the topic's concurrency limit
	// doubles: 1 s at a limit of 2, and 5 s at a limit of 10 or more. The time grows with the limit, so that an app
	// that processes events serially does not get ever more events.
	stallPerSlot = 500 * time.Millisecond
	longestStall = 5 * time.Second
)

// slots limits how many events of a topic the app processes concurrently. The limit doubles while all running events
// are slow, so that slow events do not hold up quick events.
//
// For example, if 10 events hang in 10 slots, the limit becomes 20 after 5 s. The limit shrinks again by one slot at a
// time, as events finish.
type slots struct {
	// waitingForApp counts the events that occupy a concurrency slot while waiting for an unavailable app, or for the
	// subscription's rate or maxConcurrent. Further events would only wait too, so the concurrency limit does not grow
	// meanwhile.
	waitingForApp atomic.Int64

	// retries spreads out the retries of failed events, so that new events keep at least half of the app's and the
	// broker's time.
	retries *retrySchedule

	mu                        sync.Mutex
	minLimit, limit, maxLimit int
	// running counts the slots in use. After limit was lowered, running exceeds limit until enough events have finished.
	running int
	// waiting has a channel for each waiting event, which is closed when the event has its slot.
	waiting []chan struct{}
	// stalledSince is the time since which the app has made no progress with its events. The time is also reset when an
	// idle app gets an event, and when the concurrency limit grows.
	stalledSince time.Time
}

func newSlots(minLimit, maxLimit int) *slots {
	return &slots{minLimit: minLimit, maxLimit: maxLimit, limit: minLimit, stalledSince: time.Now(), retries: newRetrySchedule()}
}

func (s *slots) bounds() (minLimit, maxLimit int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.minLimit, s.maxLimit
}

// resize sets the minimum and the maximum of the concurrency limit. Running events go on, even above the new limit.
func (s *slots) resize(minLimit, maxLimit int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.minLimit, s.maxLimit = minLimit, maxLimit
	s.limit = min(max(s.limit, minLimit), maxLimit)
	s.grant()
}

func stallTimeout(limit int) time.Duration {
	return min(time.Duration(limit)*stallPerSlot, longestStall)
}

// acquire waits for a slot in the concurrency limit, and returns nil if ctx ends first. The caller calls release
// exactly once. During the wait, saturated is called periodically if the app makes no progress and the limit cannot
// grow.
func (s *slots) acquire(ctx context.Context, saturated func()) (release func(failed bool)) {
	if granted := s.request(); granted != nil {
		if err := s.wait(ctx, granted, saturated); err != nil {
			s.withdraw(granted)
			return nil
		}
	}
	start := time.Now()
	return func(failed bool) { s.release(time.Since(start), failed) }
}

// request takes a free slot and returns nil. If no slot is free, request returns a channel that is closed when the
// caller has a slot.
func (s *slots) request() (granted chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running < s.limit {
		s.take()
		return nil
	}
	granted = make(chan struct{})
	s.waiting = append(s.waiting, granted)
	return granted
}

// withdraw cancels a wait for a concurrency slot, and frees the slot if it was granted meanwhile.
func (s *slots) withdraw(granted chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.waiting, granted); i >= 0 {
		s.waiting = slices.Delete(s.waiting, i, i+1)
		return
	}
	s.running--
	s.grant()
}

// take counts a slot as used. The caller holds the lock.
func (s *slots) take() {
	s.running++
	if s.running == 1 {
		s.stalledSince = time.Now()
	}
}

// grant gives the free slots to the first waiting events. The caller holds the lock.
func (s *slots) grant() {
	for s.running < s.limit && len(s.waiting) > 0 {
		s.take()
		close(s.waiting[0])
		s.waiting = s.waiting[1:]
	}
}

func (s *slots) wait(ctx context.Context, granted <-chan struct{}, saturated func()) error {
	check := time.NewTicker(stallPerSlot / 2)
	defer check.Stop()
	for {
		select {
		case <-granted:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-check.C:
			atMaximum := s.grow()
			if atMaximum {
				saturated()
			}
		}
	}
}

// grow doubles the concurrency limit if the app has made no progress for a while. It reports whether the app has
// stalled although the limit is at its maximum.
func (s *slots) grow() (atMaximum bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waitingForApp.Load() > 0 {
		s.stalledSince = time.Now()
	}
	if s.limit == s.maxLimit {
		return time.Since(s.stalledSince) >= longestStall
	}
	if time.Since(s.stalledSince) >= stallTimeout(s.limit) {
		s.limit = min(2*s.limit, s.maxLimit)
		s.grant()
		s.stalledSince = time.Now()
	}
	return false
}

func (s *slots) release(took time.Duration, failed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// A slow failure does not count as progress, so the concurrency limit can still grow. An event that times out again
	// and again occupies its slot just like an event that hangs.
	progress := !failed || took < stallPerSlot
	if progress {
		s.stalledSince = time.Now()
	}
	// The concurrency limit has grown to make up for slow events, so it shrinks by one when a slow event finishes, or
	// when most slots are unused.
	slowEventDone := progress && took >= stallTimeout(s.minLimit)
	mostlyUnused := 2*s.running < s.limit
	shrink := slowEventDone || mostlyUnused
	if shrink && s.limit > s.minLimit {
		s.limit--
	}
	s.running--
	s.grant()
}

// share returns how much of the app's whole capacity an attempt has used. An attempt of 1 s in one of 10 slots has used
// 100 ms.
func (s *slots) share(took time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return took / time.Duration(s.limit)
}

// slotBounds returns how many events of the subscription the app gets at the same time: minLimit usually, and up to
// maxLimit while all running events are slow.
//
// A limit that the user has set never grows. If the user has set both maxConcurrent and a limit in the component, the
// lower limit holds.
func slotBounds(br *broker.Broker, s *subscription.Subscription) (minLimit, maxLimit int) {
	minLimit = cmp.Or(br.Parallel, maxHeld)
	if most := s.Limits.MaxConcurrent; most > 0 && (br.ParallelSetting == "" || most < minLimit) {
		most = min(most, subscription.MaxBatch)
		return most, most
	}
	if br.ParallelSetting != "" {
		return minLimit, minLimit
	}
	if s.Internal && br.SerialInternal {
		return 1, maxSlots
	}
	if s.OrderedBy != nil {
		minLimit = max(minLimit, maxSlots)
	}
	if s.BulkSubscribe.Enabled {
		minLimit = max(minLimit, s.BatchSize())
		return minLimit, max(2*minLimit, maxSlots)
	}
	return minLimit, max(minLimit, maxSlots)
}
