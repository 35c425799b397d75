package semaphores

import (
	"slices"
	"time"
)

// Refund undoes a call of Keep whose holder has at most the time left. Holders have no identity, so it removes the latest
// such one, if there is any.
func (s *Set) Refund(key string, left time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sem := s.get(key)
	if later, _ := slices.BinarySearch(sem.ends, s.now().Add(left).UnixNano()+1); later > 0 {
		sem.ends = slices.Delete(sem.ends, later-1, later)
		sem.held--
	}
	s.expire(key, sem)
}
