// Package semaphores has counting semaphores by key. Each caller brings the limit, so it can change at any time.
package semaphores

import (
	"container/list"
	"context"
	"sync"
	"time"

	"k8s.io/utils/clock"
)

// Set keeps a semaphore for each key that is held. The zero value is ready, and safe for concurrent use.
type Set struct {
	// Clock gives the times for Keep. Nil means the real one. Set it before the first use.
	Clock clock.PassiveClock

	mu  sync.Mutex
	all map[string]*semaphore
	// lastHandOver is the real time at which a holder from Keep last left while somebody waited.
	lastHandOver time.Time
}

type semaphore struct {
	held    int
	waiting list.List // of *waiter
	// ends has the times at which the holders from Keep leave, in ascending Unix nanoseconds. timer is for the first.
	ends  []int64
	timer *time.Timer
}

type waiter struct {
	limit   int
	granted chan struct{}
}

// Acquire waits, in order of arrival, until fewer than limit callers hold the key. With a limit of 0 it is counted
// without waiting. It fails only when ctx ends. Call release once.
func (s *Set) Acquire(ctx context.Context, key string, limit int) (release func(), err error) {
	s.mu.Lock()
	sem := s.get(key)
	release = s.releaseOf(key, sem)
	if sem.take(limit) {
		s.mu.Unlock()
		return release, nil
	}
	w := &waiter{limit: limit, granted: make(chan struct{})}
	place := sem.waiting.PushBack(w)
	s.mu.Unlock()

	select {
	case <-w.granted:
		return release, nil
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-w.granted:
		sem.held--
	default:
		sem.waiting.Remove(place)
	}
	s.grant(key, sem)
	return nil, ctx.Err()
}

// Try is Acquire without a wait. If the key is not free, release is nil. until is then when the holders from Keep leave
// room, or zero if others could make room before that.
func (s *Set) Try(key string, limit int) (release func(), until time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sem := s.get(key)
	if sem.take(limit) {
		return s.releaseOf(key, sem), time.Time{}
	}
	if excess := len(sem.ends) - limit; excess >= 0 {
		until = time.Unix(0, sem.ends[excess])
	}
	return nil, until
}

// get returns the semaphore of a key, which it adds if necessary. The caller holds mu.
func (s *Set) get(key string) *semaphore {
	sem := s.all[key]
	if sem == nil {
		if s.all == nil {
			s.all = make(map[string]*semaphore)
		}
		sem = new(semaphore)
		s.all[key] = sem
	}
	return sem
}

// take adds a holder if that need not wait.
func (sem *semaphore) take(limit int) bool {
	free := limit <= 0 || sem.held < limit && sem.waiting.Len() == 0
	if free {
		sem.held++
	}
	return free
}

func (s *Set) releaseOf(key string, sem *semaphore) func() {
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		sem.held--
		s.grant(key, sem)
	}
}

// grant admits the first waiters, as far as their limits allow.
func (s *Set) grant(key string, sem *semaphore) {
	for first := sem.waiting.Front(); first != nil; first = sem.waiting.Front() {
		w := first.Value.(*waiter)
		if sem.held >= w.limit {
			return
		}
		sem.waiting.Remove(first)
		sem.held++
		close(w.granted)
	}
	if sem.held == 0 {
		delete(s.all, key)
	}
}
