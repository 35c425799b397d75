package semaphores

import (
	"slices"
	"time"
)

// A rate is a semaphore whose holders leave at a time, and not by a call of release.

// Keep counts one more holder of a key for some time, whatever the limit is.
func (s *Set) Keep(key string, lasts time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sem := s.get(key)
	end := s.now().Add(lasts).UnixNano()
	i, _ := slices.BinarySearch(sem.ends, end)
	sem.ends = slices.Insert(sem.ends, i, end)
	sem.held++
	if i == 0 {
		s.expire(key, sem)
	}
}

// Kept returns the remaining times of all holders from Keep, by key.
func (s *Set) Kept() map[string][]time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now().UnixNano()
	kept := make(map[string][]time.Duration)
	for key, sem := range s.all {
		for _, end := range sem.ends {
			if end > now {
				kept[key] = append(kept[key], time.Duration(end-now))
			}
		}
	}
	return kept
}

// Review follows a jump of the Clock. next is the earliest time at which a holder from Keep makes room for a waiter, or
// zero. last is the real time at which one last did.
func (s *Set) Review() (next, last time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, sem := range s.all {
		s.expire(key, sem)
		if len(sem.ends) == 0 || sem.waiting.Len() == 0 {
			continue
		}
		if end := time.Unix(0, sem.ends[0]); next.IsZero() || end.Before(next) {
			next = end
		}
	}
	return next, s.lastHandOver
}

// Forget removes all holders from Keep.
func (s *Set) Forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, sem := range s.all {
		clear(sem.ends)
		s.expire(key, sem)
	}
}

// expire removes the holders whose time is over, and sets the timer for the next. The caller holds mu.
func (s *Set) expire(key string, sem *semaphore) {
	now := s.now().UnixNano()
	over, _ := slices.BinarySearch(sem.ends, now+1)
	sem.ends = sem.ends[over:]
	sem.held -= over
	if over > 0 && sem.waiting.Len() > 0 {
		s.lastHandOver = time.Now()
	}
	if sem.timer != nil {
		sem.timer.Stop()
	}
	if len(sem.ends) > 0 {
		sem.timer = time.AfterFunc(time.Duration(sem.ends[0]-now), func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.all[key] == sem {
				s.expire(key, sem)
			}
		})
	}
	s.grant(key, sem)
}

func (s *Set) now() time.Time {
	if s.Clock == nil {
		return time.Now()
	}
	return s.Clock.Now()
}
