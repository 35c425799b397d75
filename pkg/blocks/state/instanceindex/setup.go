package instanceindex

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dapr/kit/logger"
)

// createTimeout limits the creation of an empty index.
const createTimeout = 10 * time.Second

// retryRefused is how long a store works without an index before it asks the database again.
const retryRefused = 5 * time.Minute

// ErrRefused is wrapped by the error of a database that does not let the sidecar create or use the index.
var ErrRefused = errors.New("the database has refused the index of workflow instances")

// Setup remembers whether a driver has set its index up. The zero value works. It is safe for concurrent use.
type Setup struct {
	ready atomic.Bool

	once    sync.Once
	turn    chan struct{} // full during a call of create; protects refused
	refused time.Time
}

// Lost makes the next call of Ready call create again, because a part of the index may be gone.
func (s *Setup) Lost() { s.ready.Store(false) }

// Ready reports whether the index can be used. It calls create, one call at a time, until that has succeeded. An error
// that wraps ErrRefused is logged once and not returned.
func (s *Setup) Ready(ctx context.Context, log logger.Logger, create func(context.Context) error) (bool, error) {
	if s.ready.Load() {
		return true, nil
	}
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	s.once.Do(func() { s.turn = make(chan struct{}, 1) })
	select {
	case s.turn <- struct{}{}:
		defer func() { <-s.turn }()
	case <-ctx.Done():
		return false, ctx.Err()
	}
	wasRefused := !s.refused.IsZero()
	if s.ready.Load() || wasRefused && time.Since(s.refused) < retryRefused {
		return s.ready.Load(), nil
	}
	err := create(ctx)
	if errors.Is(err, ErrRefused) {
		if !wasRefused {
			log.Warnf("Each list of workflows reads all instances, because %v", err)
		}
		s.refused = time.Now()
		return false, nil
	}
	s.ready.Store(err == nil)
	return err == nil, err
}
