package sqlitefile_test

import (
	"database/sql"
	"os"
	"path/filepath"
	"testing"

	"github.com/dapr/components-contrib/metadata"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/client/sqlitefile"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/system/guardtest"
)

var notes = sqlitefile.Format{Name: "notes", Version: 1, Schema: "CREATE TABLE notes (n)"}

// at returns the settings of a database in a file.
func at(path string) metadata.Base {
	return metadata.Base{Properties: map[string]string{"connectionString": path}}
}

func TestCommitsAreSyncedExceptInDaprTest(t *testing.T) {
	const off, full = 0, 2
	for disposable, want := range map[string]int{"": full, "true": off} {
		settings := at(filepath.Join(t.TempDir(), "notes.db"))
		settings.Properties[testapi.DisposableSetting] = disposable
		f, err := sqlitefile.New(t.Context(), settings, notes)
		require.NoError(t, err)
		var got int
		require.NoError(t, f.Write(t.Context(), func(tx *sql.Tx) error {
			return tx.QueryRowContext(t.Context(), "PRAGMA synchronous").Scan(&got)
		}))
		require.NoError(t, f.Close())
		require.Equal(t, want, got)
	}
}

func TestLostFiles(t *testing.T) {
	guardtest.Run(t, guardtest.Subject{Data: "notes.db", Redundant: []string{"notes.db-wal", "notes.db-shm"}, Open: func(t *testing.T, directory string) guardtest.Store {
		t.Helper()
		f, err := sqlitefile.New(t.Context(), at(filepath.Join(directory, "notes.db")), notes)
		require.NoError(t, err)
		return guardtest.Store{
			Write: func(key string) error {
				err := f.Write(t.Context(), func(tx *sql.Tx) error {
					_, err := tx.ExecContext(t.Context(), "INSERT INTO notes VALUES (?)", key)
					return err
				})
				require.Equal(t, err, f.Read(t.Context(), func(*sql.Tx) error { return nil }), "reads fail as writes do")
				return err
			},
			Has: func(key string) (has bool) {
				require.NoError(t, f.Read(t.Context(), func(tx *sql.Tx) error {
					return tx.QueryRowContext(t.Context(), "SELECT count(*) > 0 FROM notes WHERE n = ?", key).Scan(&has)
				}))
				return has
			},
			Close: func() { require.NoError(t, f.Close()) },
		}
	}})
}

func TestNeedsNoDirectoryForTemporaryFiles(t *testing.T) {
	f, err := sqlitefile.New(t.Context(), at(filepath.Join(t.TempDir(), "notes.db")), notes)
	require.NoError(t, err)
	defer f.Close()
	const inMemory = 2
	var got int
	require.NoError(t, f.Write(t.Context(), func(tx *sql.Tx) error { return tx.QueryRowContext(t.Context(), "PRAGMA temp_store").Scan(&got) }))
	require.Equal(t, inMemory, got)
}

func TestAFileThatIsReplacedAfterARefusalIsNoticed(t *testing.T) {
	guardtest.SkipOnWindows(t)
	nothing := func(*sql.Tx) error { return nil }
	path := filepath.Join(t.TempDir(), "notes.db")
	f, err := sqlitefile.New(t.Context(), at(path), sqlitefile.Format{Name: "notes", Schema: "no SQL"})
	require.NoError(t, err)
	defer f.Close()
	require.ErrorContains(t, f.Write(t.Context(), nothing), "syntax error")
	require.NoError(t, os.Remove(path))
	require.ErrorContains(t, f.Write(t.Context(), nothing), "deleted or replaced")
}
