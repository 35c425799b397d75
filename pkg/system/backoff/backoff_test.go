package backoff_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

func TestPausesDoubleUpToTheLongest(t *testing.T) {
	pauses := backoff.Doubling{First: time.Second, Longest: 5 * time.Second}
	for range 2 {
		for _, seconds := range []time.Duration{1, 2, 4, 5, 5} {
			require.Equal(t, seconds, pauses.Next()/time.Second)
		}
		pauses.Reset()
	}
}

func TestWaitEndsWithTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
		defer cancel()
		pauses, start := backoff.Doubling{First: time.Second, Longest: time.Minute}, time.Now()
		require.NoError(t, pauses.Wait(ctx))
		require.NoError(t, pauses.Wait(ctx))
		require.Equal(t, 3*time.Second, time.Since(start))
		require.ErrorIs(t, pauses.Wait(ctx), context.DeadlineExceeded)
		require.Equal(t, 4*time.Second, time.Since(start))
	})
}

func TestJitterSpreadsClientsWithinTheirPauses(t *testing.T) {
	const clients = 100
	seen := make(map[time.Duration]bool)
	for range clients {
		pauses := backoff.Doubling{First: time.Second, Longest: 5 * time.Second, Jitter: true}
		for _, seconds := range []int{1, 2, 4, 5, 5} {
			pause, longest := pauses.Next(), time.Duration(seconds)*time.Second
			require.GreaterOrEqual(t, pause, longest/2)
			require.LessOrEqual(t, pause, longest)
			seen[pause] = true
		}
	}
	require.Greater(t, len(seen), 4*clients)
	require.Zero(t, backoff.Jitter(0))
}

func TestAlignedPausesEndTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		require.Equal(t, time.Second, backoff.Aligned(time.Second))
		time.Sleep(900 * time.Millisecond)
		require.Equal(t, 100*time.Millisecond, backoff.Aligned(time.Second))
		require.Equal(t, 100*time.Millisecond, backoff.Aligned(250*time.Millisecond))
	})
}
