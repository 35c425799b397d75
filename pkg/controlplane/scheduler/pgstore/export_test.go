package pgstore

import "time"

// Hurry shortens the waits of the election. The lease stays, because a busy machine would lose a shorter one.
func (s *Store) Hurry() {
	s.timing.beat = 100 * time.Millisecond
	s.timing.succession = time.Second
}

// StopRenewing lets a leader notice the end of its term only by a write, as if it had been paused between two beats.
func (s *Store) StopRenewing() {
	s.timing.beat = time.Hour
	s.timing.lease = time.Hour
}
