package delivery

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSlowEventsAddSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, saturated := newSlots(10, 40), 0
		take := func() func(bool) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			return p.acquire(ctx, func() { saturated++ })
		}
		var slow []func(bool)
		start := time.Now()
		for range 40 {
			slow = append(slow, take())
		}
		require.Equal(t, 2*longestStall, time.Since(start), "the limit has doubled twice")
		require.Zero(t, saturated)
		require.Nil(t, take())
		require.NotZero(t, saturated)
		for _, release := range slow {
			release(false)
		}
		require.Equal(t, 10, p.limit)
		require.Zero(t, p.running)
	})
}

func TestASlowAppGetsNoMoreEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, app := newSlots(10, 100), make(chan struct{}, 1)
		var running atomic.Int32
		var group sync.WaitGroup
		for range 200 {
			release := p.acquire(t.Context(), func() {})
			require.LessOrEqual(t, running.Add(1), int32(10))
			group.Go(func() {
				app <- struct{}{} // one after the other
				time.Sleep(3 * time.Second)
				<-app
				running.Add(-1)
				release(false)
			})
		}
		group.Wait()
	})
}

func TestEventsThatFailSlowlyAddSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, start := newSlots(10, 100), time.Now()
		var group sync.WaitGroup
		for i := range 100 {
			release := p.acquire(t.Context(), func() {})
			group.Go(func() {
				time.Sleep(4*time.Second + time.Duration(i+1)*time.Microsecond) // at the same time, their order would be random
				release(true)
			})
		}
		require.Less(t, time.Since(start), 4*longestStall, "ten slots would need 36 s")
		group.Wait()
	})
}
