package semaphores_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/system/semaphores"
)

func TestWaitersComeInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s semaphores.Set
		take := func(key string, limit int) func() {
			release, err := s.Acquire(t.Context(), key, limit)
			require.NoError(t, err)
			return release
		}
		first, forced := take("a", 1), take("a", 0)
		take("other", 1)

		impatient, giveUp := context.WithCancel(t.Context())
		order := make(chan int, 3)
		for i, ctx := range []context.Context{t.Context(), impatient, t.Context()} {
			go func() {
				if release, err := s.Acquire(ctx, "a", 1); err == nil {
					order <- i
					release()
				}
			}()
			synctest.Wait()
		}
		giveUp()
		first()
		synctest.Wait()
		assert.Empty(t, order, "a holder without a limit counts")
		forced()
		assert.Equal(t, []int{0, 2}, []int{<-order, <-order})
		take("a", 1)
	})
}

func TestTryNamesATimeOnlyIfNoReleaseCanComeFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s semaphores.Set
		until := func(limit int) time.Time {
			release, until := s.Try("a", limit)
			require.Nil(t, release)
			return until
		}
		release, _ := s.Try("a", 2)
		s.Keep("a", time.Hour)
		assert.Zero(t, until(2), "a start is held and kept at once for a moment")
		release()
		s.Keep("a", time.Minute)
		assert.Equal(t, time.Minute, time.Until(until(2)))
		assert.Equal(t, time.Hour, time.Until(until(1)))
	})
}
