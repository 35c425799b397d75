package dashboard

import (
	"context"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/panics"
)

// pauseFactor times the duration of a call is the least time until latest repeats it, up to longestPause.
const pauseFactor, longestPause = 20, 5 * time.Minute

// outdatedAge is how long a result is still used that is known to be outdated, so that a flood of changes costs little.
const outdatedAge = 5 * time.Second

// shared is a result that is expensive, so all pages use the same one for a while. Its zero value works.
type shared[T any] struct {
	mu sync.Mutex
	// last may still run. finished is the last that has ended.
	last, finished *attempt[T]
	// outdated says that something has changed since last began.
	outdated bool
}

type attempt[T any] struct {
	value T
	began time.Time
	took  time.Duration
	done  chan struct{}
	// bug is the panic of the call, or nil.
	bug *panics.Panic
}

// result repeats a panic for each part that wants the value, so that the part shows it.
func (a *attempt[T]) result() T {
	if a.bug != nil {
		panic(a.bug)
	}
	return a.value
}

// outdate makes get and latest call find again soon.
func (s *shared[T]) outdate() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outdated = true
}

// isDue reports whether the last call began maxAge ago, or outdatedAge if it is outdated. It needs the lock.
func (s *shared[T]) isDue(maxAge time.Duration) bool {
	age := time.Since(s.last.began)
	isObsolete := s.outdated && s.last == s.finished && age >= outdatedAge
	return isObsolete || age >= maxAge
}

// get calls find, unless a call has begun within maxAge.
func (s *shared[T]) get(ctx context.Context, maxAge time.Duration, find func(context.Context) T) (value T, err error) {
	s.mu.Lock()
	if s.last == nil || s.isDue(maxAge) {
		s.begin(ctx, find)
	}
	a := s.last
	s.mu.Unlock()
	select {
	case <-a.done:
		return a.result(), nil
	case <-ctx.Done():
		return value, ctx.Err()
	}
}

// latest returns the last result at once, and calls find in the background if it is time. ok is false if there is no
// result, or if it is so old that it may mislead, because no page was open.
func (s *shared[T]) latest(ctx context.Context, every time.Duration, find func(context.Context) T) (value T, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.finished
	if a == nil {
		if s.last == nil {
			s.begin(ctx, find)
		}
		return value, false
	}
	every = max(every, min(pauseFactor*a.took, longestPause))
	age := time.Since(a.began)
	if a == s.last && s.isDue(every) {
		s.begin(ctx, find)
	}
	return a.result(), age < 2*every
}

// begin needs the lock.
func (s *shared[T]) begin(ctx context.Context, find func(context.Context) T) {
	a := &attempt[T]{began: time.Now(), done: make(chan struct{})}
	s.last = a
	s.outdated = false
	go func() {
		defer close(a.done)
		// The request for the page ends early, and its events then want the result.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), loadTimeout)
		defer cancel()
		var value T
		bug := panics.Catch(func() { value = find(ctx) })
		s.mu.Lock()
		defer s.mu.Unlock()
		a.value, a.bug = value, bug
		a.took = time.Since(a.began)
		if s.finished == nil || !a.began.Before(s.finished.began) {
			s.finished = a
		}
	}()
}
