package eventmemory_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/eventmemory"
	"github.com/hyperdapr/dapr/pkg/runtime/memory"
)

const share, large, small = 20 << 20, 1_000_000, 100

// topic is a subscription with an endless backlog.
type topic struct {
	*eventmemory.Account
	read, handled, warnings atomic.Int64
}

// subscribe reads events of a size, 20 at a time, and handles each in a second unless the topic hangs.
func subscribe(ctx context.Context, pool *eventmemory.Pool, size int, hangs bool) *topic {
	return new(topic).subscribe(ctx, pool, size, hangs)
}

func (s *topic) subscribe(ctx context.Context, pool *eventmemory.Pool, size int, hangs bool) *topic {
	_, s.Account = pool.Open(ctx, func() { s.warnings.Add(1) })
	go func() {
		for ctx.Err() == nil {
			count, done, err := s.Reserve(ctx, 20)
			if err != nil {
				return
			}
			for range count {
				s.Arrived(size)
				s.read.Add(1)
			}
			done()
			for range count {
				if err := s.Hold(ctx, size); err == nil && !hangs {
					time.AfterFunc(time.Second, func() {
						s.handled.Add(1)
						s.Release(size)
					})
				}
			}
		}
	}()
	synctest.Wait()
	return s
}

func TestAnyNumberOfTopicsTakeTurnsWithinTheOverdraft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := eventmemory.NewPool(share, nil)
		var topics []*topic
		for range 300 {
			topics = append(topics, subscribe(t.Context(), pool, large, false))
		}
		time.Sleep(20 * time.Second)
		synctest.Wait()
		var inMemory int64
		for _, s := range topics {
			require.Positive(t, s.handled.Load())
			inMemory += (s.read.Load() - s.handled.Load()) * large
		}
		assert.LessOrEqual(t, inMemory, int64(3*share+large))
	})
}

func TestHangingTopicsStarveNoOther(t *testing.T) {
	for name, c := range map[string]struct{ hanging, theirSize, size, perSecond int }{
		"alone":                          {0, 0, large, 13},
		"beside one":                     {1, large, large, 4},
		"large events beside many":       {30, large, large, 1},
		"small events beside many":       {30, large, small, 6},
		"beside an event above the pool": {1, 10 * share, large, 1},
		"events above the pool":          {3, large, 10 * share, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			pool := eventmemory.NewPool(share, nil)
			for range c.hanging {
				subscribe(t.Context(), pool, c.theirSize, true)
			}
			healthy := subscribe(t.Context(), pool, c.size, false)
			time.Sleep(10 * time.Second)
			synctest.Wait()
			assert.EqualValues(t, 10*c.perSecond, healthy.handled.Load(), name)
			assert.Zero(t, healthy.warnings.Load(), name)
		})
	}
}

func TestTopicsBeyondTheOverdraftReadWhileTheProcessHasRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limit = 256 << 20
		var others atomic.Int64
		var hanging []*topic
		process := memory.NewPool(limit)
		inMemory := func() (bytes int64) {
			for _, s := range hanging {
				bytes += 2 * large * s.read.Load()
			}
			return bytes + others.Load()
		}
		process.Measure = func() memory.Usage { return memory.Usage{Allocated: inMemory()} }
		pool := eventmemory.NewPool(share, process)
		others.Store(limit / 4)
		for range 300 {
			s := new(topic)
			hanging = append(hanging, s)
			s.subscribe(t.Context(), pool, large, true)
		}
		assert.LessOrEqual(t, inMemory(), int64(limit*8/10))

		late := subscribe(t.Context(), pool, small, false)
		time.Sleep(time.Minute)
		require.Zero(t, late.read.Load())
		others.Store(-limit * 2) // there is room for the topics that wait before it, too
		time.Sleep(3 * time.Second)
		assert.Positive(t, late.handled.Load())
		_, idle := pool.Open(t.Context(), nil)
		assert.Equal(t, eventmemory.Full, idle.Level(), "a driver that reads by size may read one event")
	})
}

func TestOneLargeEventDoesNotStopItsTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, account := eventmemory.NewPool(share, nil).Open(t.Context(), func() {})
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		for _, size := range []int{share / 2, small, small} {
			_, done, err := account.Reserve(ctx, 20)
			require.NoError(t, err)
			account.Arrived(size)
			done()
			time.AfterFunc(time.Second, func() { assert.NoError(t, account.Hold(ctx, size)) }) // the driver reads on meanwhile
		}
		time.Sleep(2 * time.Second)
	})
}

func TestAWaitIsReportedAndEndsWithAnotherSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := eventmemory.NewPool(share, nil)
		ctx, unsubscribe := context.WithCancel(t.Context())
		first := subscribe(ctx, pool, share, true)
		subscribe(ctx, pool, share, true)
		subscribe(ctx, pool, share, true)
		late := subscribe(t.Context(), pool, large, true)
		time.Sleep(time.Minute)
		require.Zero(t, late.read.Load())
		require.EqualValues(t, 1, late.warnings.Load())
		unsubscribe()
		synctest.Wait()
		first.Close()
		synctest.Wait()
		require.EqualValues(t, 1, late.read.Load())
	})
}

func TestWindowFollowsTheSizesOfEvents(t *testing.T) {
	pool := eventmemory.NewPool(share, nil)
	var account *eventmemory.Account
	for range 10 {
		_, account = pool.Open(t.Context(), nil)
	}
	after := func(events, size int) int {
		for range events {
			account.Arrived(size)
			account.Discard(size)
		}
		return account.Window(100)
	}
	assert.Equal(t, []int{1, 5, 100, 4, 4, 100}, []int{after(0, 0), after(1, small), after(30, small), after(1, large), after(1, small), after(120, small)})
}
