package dashboard

import (
	"context"
	"sync"
	"time"
)

// shared is a result that is expensive, so all pages use the same one for a while. Its zero value works.
type shared[T any] struct {
	mu   sync.Mutex
	last *attempt[T]
}

type attempt[T any] struct {
	value T
	began time.Time
	done  chan struct{}
}

// get calls find, unless a call has begun within maxAge.
func (s *shared[T]) get(ctx context.Context, maxAge time.Duration, find func(context.Context) T) (value T, err error) {
	s.mu.Lock()
	a := s.last
	if a == nil || time.Since(a.began) >= maxAge {
		a = &attempt[T]{began: time.Now(), done: make(chan struct{})}
		s.last = a
		go func() {
			defer close(a.done)
			// The request for the page ends early, and its events then want the result.
			ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), loadTimeout)
			defer cancel()
			a.value = find(ctx)
		}()
	}
	s.mu.Unlock()
	select {
	case <-a.done:
		return a.value, nil
	case <-ctx.Done():
		return value, ctx.Err()
	}
}
