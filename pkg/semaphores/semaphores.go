// Package semaphores has counting semaphores by key. Each caller brings the limit, so it can change at any time.
package semaphores

import (
	"container/list"
	"context"
	"sync"
)

// Set keeps a semaphore for each key that is held. The zero value is ready, and safe for concurrent use.
type Set struct {
	mu  sync.Mutex
	all map[string]*semaphore
}

type semaphore struct {
	held    int
	waiting list.List // of *waiter
}

type waiter struct {
	limit   int
	granted chan struct{}
}

// Acquire waits, in order of arrival, until fewer than limit callers hold the key. With a limit of 0 it is counted
// without waiting. It fails only when ctx ends. Call release once.
func (s *Set) Acquire(ctx context.Context, key string, limit int) (release func(), err error) {
	s.mu.Lock()
	sem := s.all[key]
	if sem == nil {
		if s.all == nil {
			s.all = make(map[string]*semaphore)
		}
		sem = new(semaphore)
		s.all[key] = sem
	}
	release = func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		sem.held--
		s.grant(key, sem)
	}
	if limit <= 0 || sem.held < limit && sem.waiting.Len() == 0 {
		sem.held++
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
