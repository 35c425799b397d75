package sqlitefile

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestConstantWritesLeaveGapsForOtherProcesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := newTurns(1, false)
		var gaps []time.Duration
		ended := time.Now()
		for range 20 {
			require.NoError(t, turns.write(t.Context(), func() error {
				if gap := time.Since(ended); gap > 0 {
					gaps = append(gaps, gap)
				}
				time.Sleep(100 * time.Millisecond)
				ended = time.Now()
				return nil
			}))
		}
		require.Len(t, gaps, 3)
		require.Greater(t, gaps[0], 2*longestPoll)
	})
}
