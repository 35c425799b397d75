package sqlite

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/require"
)

// slowCommit holds the lock as a commit on a slow disk does.
func slowCommit(t *testing.T, s *Store, sync time.Duration) {
	t.Helper()
	_, end, err := s.begin(t.Context())
	require.NoError(t, err)
	defer end()
	time.Sleep(sync)
}

func TestABusySidecarLetsAnotherOneWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "state.db")
		busy, other := open(t, newStore(), file), open(t, newStore(), file)
		const sync = 10*time.Millisecond + time.Nanosecond // no poll falls on the end of a commit
		saved := make(chan error, 1)
		time.AfterFunc(sync/2, func() { saved <- other.Set(t.Context(), &state.SetRequest{Key: "k", Value: 1}) })
		for range 5 {
			slowCommit(t, busy, sync)
		}
		require.Len(t, saved, 1)
		require.NoError(t, <-saved)
	})
}

func TestASidecarThatOftenFreesTheLockNeverPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := open(t, newStore(), filepath.Join(t.TempDir(), "state.db"))
		const commits, sync, between = 100, 10 * time.Millisecond, time.Millisecond
		start := time.Now()
		for range commits {
			slowCommit(t, s, sync)
			time.Sleep(between)
		}
		require.Equal(t, commits*(sync+between), time.Since(start))
	})
}

func TestAWriteWaitsForTheLockUntilBusyTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "state.db")
		holder, waiter := open(t, newStore(), file), newStore()
		require.NoError(t, waiter.Init(t.Context(), properties(file+"?_busy_timeout=300")))
		defer waiter.Close()
		_, end, err := holder.begin(t.Context())
		require.NoError(t, err)
		defer end()
		start := time.Now()
		require.ErrorContains(t, waiter.Set(t.Context(), &state.SetRequest{Key: "k", Value: 1}), "database is locked")
		require.Equal(t, 300*time.Millisecond, time.Since(start))
	})
}
