package sqlitefile_test

import (
	"database/sql"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/sqlitefile"
)

var notes = sqlitefile.Format{Name: "notes", Version: 1, Schema: "CREATE TABLE notes (n)"}

func TestAFileThatIsGoneTakesNoWrites(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("an open file cannot be deleted or replaced")
	}
	insert := func(tx *sql.Tx) error {
		_, err := tx.ExecContext(t.Context(), "INSERT INTO notes VALUES (1)")
		return err
	}
	open := func(t *testing.T, path string) *sqlitefile.File {
		t.Helper()
		f, err := sqlitefile.New(path, notes)
		require.NoError(t, err)
		require.NoError(t, f.Write(t.Context(), insert))
		return f
	}
	for name, tt := range map[string]struct {
		change func(backup, path string) error
		rows   int // after a restart and its write
	}{
		"deleted": {func(_, path string) error { return os.RemoveAll(filepath.Dir(path)) }, 1},
		"restored": {func(backup, path string) error {
			require.NoError(t, os.RemoveAll(filepath.Dir(path)))
			return os.Rename(filepath.Dir(backup), filepath.Dir(path))
		}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			backup, path := filepath.Join(t.TempDir(), "notes.db"), filepath.Join(t.TempDir(), "notes.db")
			require.NoError(t, open(t, backup).Close())
			f := open(t, path)
			require.NoError(t, f.Write(t.Context(), insert))
			require.NoError(t, tt.change(backup, path))
			require.ErrorContains(t, f.Write(t.Context(), insert), "deleted or replaced")
			require.ErrorContains(t, f.Read(t.Context(), func(*sql.Tx) error { return nil }), "deleted or replaced")
			require.NoError(t, f.Close())

			f = open(t, path)
			defer f.Close()
			var rows int
			require.NoError(t, f.Read(t.Context(), func(tx *sql.Tx) error {
				return tx.QueryRowContext(t.Context(), "SELECT count(*) FROM notes").Scan(&rows)
			}))
			require.Equal(t, tt.rows, rows)
		})
	}
}

func TestNeedsNoFolderForTemporaryFiles(t *testing.T) {
	f, err := sqlitefile.New(filepath.Join(t.TempDir(), "notes.db"), notes)
	require.NoError(t, err)
	defer f.Close()
	const inMemory = 2
	var got int
	require.NoError(t, f.Write(t.Context(), func(tx *sql.Tx) error { return tx.QueryRowContext(t.Context(), "PRAGMA temp_store").Scan(&got) }))
	require.Equal(t, inMemory, got)
}

func TestAFileThatIsReplacedAfterARefusalIsNoticed(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("an open file cannot be deleted or replaced")
	}
	nothing := func(*sql.Tx) error { return nil }
	path := filepath.Join(t.TempDir(), "notes.db")
	f, err := sqlitefile.New(path, sqlitefile.Format{Name: "notes", Schema: "no SQL"})
	require.NoError(t, err)
	defer f.Close()
	require.ErrorContains(t, f.Write(t.Context(), nothing), "syntax error")
	require.NoError(t, os.Remove(path))
	require.ErrorContains(t, f.Write(t.Context(), nothing), "deleted or replaced")
}
