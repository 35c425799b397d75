package sqlitefile_test

import (
	"context"
	"database/sql"
	"os"
	"path/filepath"
	"testing"

	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/nameresolution"
	resolver "github.com/dapr/components-contrib/nameresolution/sqlite"
	"github.com/dapr/components-contrib/state"
	store "github.com/dapr/components-contrib/state/sqlite"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/client/sqlitefile"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestStateStore(t *testing.T) {
	newStore := func() state.Store { return store.NewSQLiteStateStore(telemetry.ForDriver(telemetry.Discard())) }
	testDriver(t, newStore, func(file string) state.Metadata {
		return state.Metadata{Base: metadata.Base{Properties: map[string]string{"connectionString": file, "busyTimeout": "1h"}}}
	})
}

func TestNameResolver(t *testing.T) {
	newResolver := func() nameresolution.Resolver { return resolver.NewResolver(telemetry.ForDriver(telemetry.Discard())) }
	testDriver(t, newResolver, func(file string) nameresolution.Metadata {
		return nameresolution.Metadata{
			Instance:      nameresolution.Instance{AppID: "a", Address: "127.0.0.1", DaprInternalPort: 50002},
			Configuration: map[string]string{"connectionString": file, "busyTimeout": "1h", "timeout": "1m", "updateInterval": "1h"},
		}
	})
}

func testDriver[D sqlitefile.LibraryDriver[M], M any](t *testing.T, newDriver func() D, settings func(file string) M) {
	t.Helper()
	var attempts int
	beforeThirdAttempt := func(act func()) func() D {
		attempts = 0
		return func() D {
			if attempts++; attempts == 3 {
				act()
			}
			return newDriver()
		}
	}
	t.Run("waits for the process that creates the file", func(t *testing.T) {
		file, unlock := lockedFile(t)
		driver, err := sqlitefile.InitLibraryDriver(t.Context(), beforeThirdAttempt(unlock), settings(file))
		require.NoError(t, err)
		require.Equal(t, 3, attempts, "the library fails in spite of its busy time-out")
		require.NoError(t, driver.Close())
	})
	t.Run("stops waiting with its context", func(t *testing.T) {
		file, unlock := lockedFile(t)
		defer unlock()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		_, err := sqlitefile.InitLibraryDriver(ctx, beforeThirdAttempt(cancel), settings(file))
		require.ErrorContains(t, err, "another program keeps the file of connectionString locked")
	})
	t.Run("does not retry another error", func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "notes.txt")
		require.NoError(t, os.WriteFile(file, []byte("some text that is no database"), 0o600))
		_, err := sqlitefile.InitLibraryDriver(t.Context(), beforeThirdAttempt(t.FailNow), settings(file))
		require.ErrorContains(t, err, "not a database")
		require.Equal(t, 1, attempts)
	})
}

// lockedFile returns a new file with the lock that a process holds while it switches the file to WAL mode.
func lockedFile(t *testing.T) (file string, unlock func()) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "shared.db")
	db, err := sql.Open("sqlite", file+"?_txlock=immediate")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	tx, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	return file, func() { require.NoError(t, tx.Rollback()) }
}
