package scheduler_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/utils/clock"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

const wakeFor = 5 * time.Minute

// withNewData is settled for a scheduler whose data was created at the given time.
func withNewData(t *testing.T, test func(t *testing.T, w *world, created time.Time)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		notes, created := &memoryNotes{values: map[string]string{schedulerapi.RestoredNote: schedulerapi.NoteNow()}}, time.Now()
		w := start(t, newStore(), scheduler.Options{Clock: clock.RealClock{}, Notes: notes, WakeAfterRestore: wakeFor})
		pass(schedulerapi.ReportLifetime)
		test(t, w, created)
	})
}

// restartAfter lets the next leader begin after an outage.
func (w *world) restartAfter(outage time.Duration) {
	require.NoError(w.t, w.stop())
	pass(outage)
	w.run()
	pass(schedulerapi.ReportLifetime)
}

// activeFor polls as an autoscaler does, calls each after each poll, and returns when the app shop is idle.
func (w *world) activeFor(each func(elapsed time.Duration)) time.Duration {
	began := time.Now()
	for w.state("shop").Active {
		require.Less(w.t, time.Since(began), 48*time.Hour)
		each(time.Since(began))
		pass(time.Minute)
	}
	return time.Since(began)
}

func TestNewDataWakesEachAppUntilItHasRecovered(t *testing.T) {
	withNewData(t, func(t *testing.T, w *world, created time.Time) {
		t.Helper()
		w.Recovered(t.Context(), "default", "shop", created.Add(-time.Hour))
		require.True(t, w.state("shop").Active, "it has recovered from an earlier loss")
		w.Recovered(t.Context(), "default", "shop", created)
		require.Zero(t, w.state("shop"))
		pass(time.Hour)
		w.restartAfter(time.Minute)
		require.Zero(t, w.state("shop"))
		require.True(t, w.state("mail").Active)
	})
}

func TestAnAppThatNeverRecoversSleepsAgain(t *testing.T) {
	withNewData(t, func(t *testing.T, w *world, _ time.Time) {
		t.Helper()
		took := w.activeFor(func(elapsed time.Duration) {
			switch {
			case elapsed == time.Hour:
				w.connect(introduced("one", shop()))
			case elapsed > time.Hour && elapsed <= 2*time.Hour:
				w.Recovering("default", "shop")
			}
		})
		require.Equal(t, 2*time.Hour+time.Minute+wakeFor, took)
		w.restartAfter(0)
		require.Zero(t, w.state("shop"))
	})
	withNewData(t, func(t *testing.T, w *world, _ time.Time) {
		t.Helper()
		require.Equal(t, 24*time.Hour, w.activeFor(func(time.Duration) {}), "no sidecar opens a stream")
	})
}

func TestEachKindOfRestoreWakesTheAppsAgain(t *testing.T) {
	importing := func(records ...schedulerapi.Record) func(*world) {
		return func(w *world) {
			took := w.awaitActive(0)
			_, err := schedulerapi.ImportAll(w.t.Context(), w.Admin(), schedulerapi.ImportRequest{Records: records})
			require.NoError(w.t, err)
			require.Zero(w.t, <-took)
		}
	}
	for name, restore := range map[string]func(*world){
		"import":       importing(schedulerapi.Record{Key: jobIn("other", "a"), Job: in("24h")}),
		"empty import": importing(),
		"snapshot":     func(w *world) { w.restartAfter(6 * time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			withNewData(t, func(t *testing.T, w *world, created time.Time) {
				t.Helper()
				w.Recovered(t.Context(), "default", "shop", created)
				restore(w)
				require.NoError(t, w.MarkFresh(t.Context(), created.UTC().Format(time.RFC3339Nano)))
				w.restartAfter(0)
				require.True(t, w.state("shop").Active)
				w.Recovered(t.Context(), "default", "shop", time.Now())
				require.Zero(t, w.state("shop"))
			})
		})
	}
}

func TestDataThatWasNeverLostWakesNoApp(t *testing.T) {
	withNewData(t, func(t *testing.T, w *world, created time.Time) {
		t.Helper()
		require.NoError(t, w.MarkFresh(t.Context(), created.UTC().Format(time.RFC3339Nano)))
		require.Zero(t, w.state("shop"))
		w.restartAfter(0)
		require.Zero(t, w.state("shop"))
	})
	earlierRelease := &memoryNotes{values: map[string]string{schedulerapi.CreatedNote: schedulerapi.NoteNow()}}
	settled(t, scheduler.Options{Notes: earlierRelease, WakeAfterRestore: wakeFor}, func(t *testing.T, w *world) {
		t.Helper()
		require.Zero(t, w.state("shop"))
	})
}
