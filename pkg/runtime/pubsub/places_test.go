package pubsub

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSlowEventsMakeRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, full := newPlaces(10, 40), 0
		take := func() func(bool) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			return p.take(ctx, func() { full++ })
		}
		var slow []func(bool)
		start := time.Now()
		for range 40 {
			slow = append(slow, take())
		}
		require.Equal(t, 2*longestStall, time.Since(start), "the limit has doubled twice")
		require.Zero(t, full)
		require.Nil(t, take())
		require.NotZero(t, full)
		for _, free := range slow {
			free(false)
		}
		require.Equal(t, 10, p.limit)
		require.Len(t, p.taken, 30)
	})
}

func TestASlowAppGetsNoMoreEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, app := newPlaces(10, 100), make(chan struct{}, 1)
		var running atomic.Int32
		var group sync.WaitGroup
		for range 200 {
			free := p.take(t.Context(), func() {})
			require.LessOrEqual(t, running.Add(1), int32(10))
			group.Go(func() {
				app <- struct{}{} // one after the other
				time.Sleep(3 * time.Second)
				<-app
				running.Add(-1)
				free(false)
			})
		}
		group.Wait()
	})
}

func TestEventsThatFailSlowlyMakeRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, start := newPlaces(10, 100), time.Now()
		var group sync.WaitGroup
		for i := range 100 {
			free := p.take(t.Context(), func() {})
			group.Go(func() {
				time.Sleep(4*time.Second + time.Duration(i+1)*time.Microsecond) // at the same time, their order would be random
				free(true)
			})
		}
		require.Less(t, time.Since(start), 4*longestStall, "ten places would need 36 s")
		group.Wait()
	})
}

func TestRetriesTakeHalfOfThePlaces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPlaces(10, 100)
		require.Zero(t, p.pace(time.Second))
		time.Sleep(time.Second)
		require.Zero(t, p.pace(time.Second), "one event keeps its pause")
		time.Sleep(time.Second)
		var pause time.Duration
		for range 1000 {
			pause = p.pace(time.Second)
		}
		require.Equal(t, 999*200*time.Millisecond, pause)
	})
}
