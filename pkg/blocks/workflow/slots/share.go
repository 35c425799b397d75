package slots

import (
	"context"
	"slices"
	"sync"

	"github.com/hyperdapr/dapr/pkg/runtime/limiter"
)

// Share has the permits of one turn or activity. The zero value has none, and is safe for concurrent use.
type Share struct {
	mu      sync.Mutex
	permits limiter.Permits
	// key is the instance's key, such as its tenant. The limits for each key apply only with hasKey.
	key              string
	hasKey, released bool
}

// Add passes permits to a share that has not been released.
func (s *Share) Add(permits limiter.Permits) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.permits = append(s.permits, permits...)
}

// AddKey is Add for the permits of a key, of which there may be none.
func (s *Share) AddKey(key string, permits limiter.Permits) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.permits = append(s.permits, permits...)
	s.key, s.hasKey = key, true
}

// Cover takes a slot of each concurrency limit that the share lacks, even if the limit is full. It does not block.
func (s *Share) Cover(from *limiter.Limiter, limits []Limit) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range limits {
		applies := l.Period == 0 && (s.hasKey || !l.PerKey)
		if semaphore := l.Semaphore(s.key); applies && !s.released && !s.permits.Has(semaphore) {
			s.permits = append(s.permits, from.Force(semaphore))
		}
	}
}

// Begin counts a start for the share's rates, as limiter.Permits.Begin does. Later calls count nothing.
func (s *Share) Begin(ctx context.Context) error {
	s.mu.Lock()
	permits := slices.Clone(s.permits)
	s.mu.Unlock()
	return permits.Begin(ctx)
}

// Release frees all permits. It does not block, and may be repeated.
func (s *Share) Release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.released = true
	s.permits.Release()
}
