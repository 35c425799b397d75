package conns_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/client/conns"
)

var errFull = errors.New("too many connections")

// pool opens a connection whenever none is idle, up to the server's limit.
type pool struct {
	*conns.Gate

	mu                  sync.Mutex
	allowed, open, busy int
	refusals, warnings  int
}

func newPool(allowed int) *pool {
	p := &pool{allowed: allowed}
	p.Gate = conns.NewGate(conns.Pool{
		Refused: func(err error) bool { return errors.Is(err, errFull) },
		Warnf:   func(string, ...any) { p.warnings++ },
		Open: func() int {
			p.mu.Lock()
			defer p.mu.Unlock()
			return p.open
		},
	})
	return p
}

func (p *pool) call() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.busy == p.allowed {
		p.refusals++
		return errFull
	}
	p.busy++
	p.open = max(p.open, p.busy)
	p.mu.Unlock()
	time.Sleep(100 * time.Millisecond)
	p.mu.Lock()
	p.busy--
	return nil
}

func (p *pool) burst(t *testing.T, calls int) {
	t.Helper()
	var callers sync.WaitGroup
	for range calls {
		callers.Go(func() { assert.NoError(t, p.Do(t.Context(), p.call)) })
		synctest.Wait()
	}
	callers.Wait()
}

func TestCallsWaitUntilTheServerHasRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, began := newPool(3), time.Now()
		p.burst(t, 300)
		require.Equal(t, 10*time.Second, time.Since(began), "all three connections stay busy")
		require.InDelta(t, 10, p.refusals, 1, "the pool tries to grow once a second")
		require.Equal(t, 1, p.warnings)
		require.LessOrEqual(t, p.Limit(16), 4)

		p.allowed = 16
		p.burst(t, 600)
		require.Equal(t, 16, p.open)
		time.Sleep(time.Minute)
		require.Zero(t, p.Limit(0))
	})
}

func TestACallFailsIfThereIsNothingToWaitFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPool(0)
		require.ErrorIs(t, p.Do(t.Context(), p.call), errFull)
	})
}

func TestAWaitingCallCanLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPool(1)
		p.burst(t, 2)
		require.NoError(t, p.Hold(t.Context(), p.call))
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		require.ErrorIs(t, p.Do(ctx, p.call), context.DeadlineExceeded)
		p.Release()

		began := time.Now()
		p.burst(t, 1)
		require.Equal(t, 100*time.Millisecond, time.Since(began), "the slot is free")
	})
}
