package sqlite

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/system/guardtest"
	"github.com/hyperdapr/dapr/pkg/system/sqliteguard"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func asGuarded(t *testing.T, s *Store) guardtest.Store {
	t.Helper()
	return guardtest.Store{
		Write: func(key string) error { return s.Set(t.Context(), &state.SetRequest{Key: key, Value: 1}) },
		Has: func(key string) bool {
			got, err := s.Get(t.Context(), &state.GetRequest{Key: key})
			require.NoError(t, err)
			return got.Data != nil
		},
		Close: func() { require.NoError(t, s.Close()) },
	}
}

func TestLostFiles(t *testing.T) {
	for journal, redundant := range map[string][]string{"WAL": {"state.db-wal", "state.db-shm"}, "DELETE": nil} {
		t.Run(journal, func(t *testing.T) {
			guardtest.Run(t, guardtest.Subject{Data: "state.db", Redundant: redundant, Open: func(t *testing.T, directory string) guardtest.Store {
				t.Helper()
				s := newStore()
				require.NoError(t, s.Init(t.Context(), properties(filepath.Join(directory, "state.db")+"?_sync=OFF&_journal_mode="+journal)))
				return asGuarded(t, s)
			}})
		})
	}
}

func TestEveryCallNamesTheLostFile(t *testing.T) {
	guardtest.SkipOnWindows(t)
	var list driverreport.LostFiles
	ctx, file, s := t.Context(), filepath.Join(t.TempDir(), "state.db"), newStore()
	require.NoError(t, s.Init(list.Attach(ctx, "carts", telemetry.Discard()), properties(file)))
	require.NoError(t, os.Remove(file))
	eventually.True(t, func() bool { return len(list.Symptoms(ctx)) == 1 }, "the sidecar is told without any call")
	require.Equal(t, "carts", list.Symptoms(ctx)[0].Name)
	require.Contains(t, list.Symptoms(ctx)[0].Error, "state.db "+guardtest.Lost+": "+sqliteguard.RestartSidecars)

	errorOf := func(_ any, err error) error { return err }
	for name, err := range map[string]error{
		"Set":      s.Set(ctx, &state.SetRequest{Key: "k", Value: 1}),
		"Delete":   s.Delete(ctx, &state.DeleteRequest{Key: "k"}),
		"BulkSet":  s.BulkSet(ctx, []state.SetRequest{{Key: "k", Value: 1}, {Key: "l", Value: 1}}, state.BulkStoreOpts{}),
		"Get":      errorOf(s.Get(ctx, &state.GetRequest{Key: "k"})),
		"BulkGet":  errorOf(s.BulkGet(ctx, []state.GetRequest{{Key: "k"}}, state.BulkGetOpts{})),
		"KeysLike": errorOf(s.KeysLike(ctx, &state.KeysLikeRequest{Pattern: "%"})),
		"Scan":     s.Scan(ctx, "a", "z", nil),
		"Index":    s.Index(ctx, "a", "z"),
		"Transact": indexDatabase{s}.Transact(ctx),
		"Ping":     s.Ping(ctx),
	} {
		require.ErrorContains(t, err, guardtest.Lost, name)
	}
	require.NoError(t, s.Close())
	require.Empty(t, list.Symptoms(ctx))
}

// All apps of a machine share the default store.
func TestTwoStoresLoseOneFile(t *testing.T) {
	guardtest.SkipOnWindows(t)
	for suffix, keepsData := range map[string]bool{"": false, "-wal": true, "-shm": true} {
		file := filepath.Join(t.TempDir(), "state.db")
		first, second := asGuarded(t, open(t, newStore(), file)), asGuarded(t, open(t, newStore(), file))
		require.NoError(t, first.Write("before"))
		require.NoError(t, os.Remove(file+suffix))
		require.ErrorContains(t, second.Write("refused"), guardtest.Lost)
		first.Close()
		second.Close()

		next := asGuarded(t, open(t, newStore(), file))
		require.Equal(t, keepsData, next.Has("before"), suffix)
		require.NoError(t, next.Write("after"))
	}
}

func TestOtherConnectionsCauseNoAlarm(t *testing.T) {
	file := filepath.Join(t.TempDir(), "state.db")
	s := open(t, newStore(), file)
	s.db.SetMaxIdleConns(0) // as after interrupted statements
	for _, statement := range []string{"PRAGMA wal_checkpoint(TRUNCATE)", "VACUUM"} {
		other := open(t, newDriver(), file)
		_, err := other.GetDBAccess().GetConnection().ExecContext(t.Context(), statement)
		require.NoError(t, err)
		require.NoError(t, other.Close())
		require.NoError(t, s.Set(t.Context(), &state.SetRequest{Key: "k", Value: 1}))
	}
}

// BenchmarkGuard reports the median time of a write to the default store, with and without the check of the files. The
// two alternate, so that other load affects both. A single writer is the worst case, because a commit has one check.
func BenchmarkGuard(b *testing.B) {
	s := newStore()
	require.NoError(b, s.Init(b.Context(), properties(filepath.Join(b.TempDir(), "state.db")+"?_pragma=synchronous(NORMAL)")))
	defer s.Close()
	guards := [2]*sqliteguard.Guard{nil, s.guard}
	var times [2][]time.Duration
	for n := 0; b.Loop(); n++ {
		for i, guard := range guards {
			s.guard = guard
			start := time.Now()
			err := s.Set(b.Context(), &state.SetRequest{Key: fmt.Sprint(i, n%1000), Value: n})
			times[i] = append(times[i], time.Since(start))
			require.NoError(b, err)
		}
	}
	for i, unit := range []string{"baseline-ns", "guarded-ns"} {
		slices.Sort(times[i])
		b.ReportMetric(float64(times[i][len(times[i])/2]), unit)
	}
}
