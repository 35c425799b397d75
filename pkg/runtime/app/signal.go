package app

import "sync"

// signal wakes all who wait for something that happens repeatedly. The zero value works.
type signal struct {
	mu sync.Mutex
	// next is nil until somebody asks for it.
	next chan struct{}
}

// wait returns a channel that the next call of fire closes.
func (s *signal) wait() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == nil {
		s.next = make(chan struct{})
	}
	return s.next
}

func (s *signal) fire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next != nil {
		close(s.next)
		s.next = nil
	}
}

func (s *signal) awaited() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.next != nil
}
