package pubsub

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxSlots is how many events of a topic the app gets at the same time if all of them are slow.
	maxSlots = 100
	// stallPerSlot and longestStall set how long the app may go without a response before all running events count as
	// slow. The timeout grows so that an app that processes events serially does not get ever more of them.
	stallPerSlot = 500 * time.Millisecond
	longestStall = 5 * time.Second
)

// slots limits how many events of a topic the app processes concurrently. The limit doubles while all of
// them are slow, so that they do not hold up quick ones.
type slots struct {
	// taken is a semaphore. It holds a token for each running event, and one for each slot above the current limit.
	taken              chan struct{}
	minLimit, maxLimit int

	// waitingForApp counts the events that keep their slot while they wait for the app. More slots would not help.
	waitingForApp atomic.Int64

	// retries keeps failed events from taking more than half of the slots, or of the broker's time.
	retries *retrySchedule

	mu           sync.Mutex
	limit        int
	stalledSince time.Time // is reset when the app makes progress or has been idle, and when the limit grows
}

func newSlots(minLimit, maxLimit int) *slots {
	s := &slots{taken: make(chan struct{}, maxLimit), minLimit: minLimit, maxLimit: maxLimit, limit: minLimit, stalledSince: time.Now()}
	s.retries = newRetrySchedule()
	for range maxLimit - minLimit {
		s.taken <- struct{}{}
	}
	return s
}

func stallTimeout(limit int) time.Duration {
	return min(time.Duration(limit)*stallPerSlot, longestStall)
}

// acquire waits for a slot, and returns the function that releases it, once. It returns nil if ctx ends first. It calls
// saturated from time to time while the app makes no progress and there cannot be more slots.
func (s *slots) acquire(ctx context.Context, saturated func()) (release func(failed bool)) {
	select {
	case s.taken <- struct{}{}:
	default:
		if err := s.wait(ctx, saturated); err != nil {
			return nil
		}
	}
	start := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running() == 1 {
		s.stalledSince = start
	}
	return func(failed bool) { s.release(time.Since(start), failed) }
}

// running returns the number of slots in use. The caller holds the lock.
func (s *slots) running() int { return len(s.taken) - (s.maxLimit - s.limit) }

func (s *slots) wait(ctx context.Context, saturated func()) error {
	check := time.NewTicker(stallPerSlot / 2)
	defer check.Stop()
	for {
		select {
		case s.taken <- struct{}{}:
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

// grow doubles the limit if the app has made no progress for a while. It reports whether the app has stalled
// although the limit is at its maximum.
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
		for range min(s.limit, s.maxLimit-s.limit) {
			<-s.taken
			s.limit++
		}
		s.stalledSince = time.Now()
	}
	return false
}

func (s *slots) release(took time.Duration, failed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// An event that fails slowly holds up the others like one that hangs.
	progress := !failed || took < stallPerSlot
	if progress {
		s.stalledSince = time.Now()
	}
	// The limit shrinks when one of the slow events that raised it is done, or when most slots are unused.
	slowEventDone := progress && took >= stallTimeout(s.minLimit)
	mostlyUnused := 2*s.running() < s.limit
	shrink := slowEventDone || mostlyUnused
	if shrink && s.limit > s.minLimit {
		s.limit-- // the event's token stays in the channel, and blocks the slot
		return
	}
	<-s.taken
}

// share returns the duration of an attempt divided by the number of slots, which is its share of the app's capacity.
func (s *slots) share(took time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return took / time.Duration(s.limit)
}
