package sqlitefile_test

import (
	"context"
	"database/sql"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/client/sqlitefile"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// openFile opens a database until the end of the test, and makes sure that it exists.
func openFile(t *testing.T, path string) *sqlitefile.File {
	t.Helper()
	f, err := sqlitefile.New(t.Context(), at(path), notes)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, f.Close()) })
	require.NoError(t, execute(t, f, "INSERT INTO notes VALUES (0)"))
	return f
}

func execute(t *testing.T, f *sqlitefile.File, statement string) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), eventually.Limit)
	defer cancel()
	return f.Write(ctx, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, statement)
		return err
	})
}

// hold keeps a snapshot while wait runs.
func hold(t *testing.T, f *sqlitefile.File, wait func()) {
	t.Helper()
	assert.NoError(t, f.Read(t.Context(), func(tx *sql.Tx) error {
		err := tx.QueryRowContext(t.Context(), "SELECT count(*) FROM notes").Scan(new(int))
		if err == nil {
			wait()
		}
		return err
	}))
}

func TestReadersLeaveAConnectionToTheWriter(t *testing.T) {
	f := openFile(t, filepath.Join(t.TempDir(), "notes.db"))
	var readers sync.WaitGroup
	var reading atomic.Int32
	written := make(chan struct{})
	defer readers.Wait()
	defer close(written)
	for range runtime.GOMAXPROCS(0) + 20 {
		readers.Go(func() {
			hold(t, f, func() {
				reading.Add(1)
				<-written
			})
		})
	}
	eventually.True(t, func() bool { return int(reading.Load()) > runtime.GOMAXPROCS(0) }, "the readers have their connections")
	require.NoError(t, execute(t, f, "INSERT INTO notes VALUES (1)"))
}

func TestAWriteInMemoryWaitsOnlyForRunningReaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, err := sqlitefile.InMemory(notes)
		require.NoError(t, err)
		defer f.Close()
		require.NoError(t, execute(t, f, "INSERT INTO notes VALUES (0)"))
		var readers sync.WaitGroup
		defer readers.Wait()
		for range 10 * (runtime.GOMAXPROCS(0) + 2) {
			readers.Go(func() { hold(t, f, func() { time.Sleep(time.Second) }) })
			time.Sleep(time.Microsecond)
		}
		began := time.Now()
		require.NoError(t, execute(t, f, "INSERT INTO notes VALUES (1)"))
		require.LessOrEqual(t, time.Since(began), time.Second)
	})
}

func TestOverlappingReadersDoNotLetTheLogGrow(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notes.db")
	writer, reader := openFile(t, path), openFile(t, path)
	// A reader ends when the next has begun, and that begins after a write, or else after a moment.
	written, done := make(chan struct{}, 1), make(chan struct{})
	var readers sync.WaitGroup
	defer readers.Wait()
	defer close(done)
	var relay func(begun chan struct{})
	relay = func(begun chan struct{}) {
		hold(t, reader, func() {
			close(begun)
			select {
			case <-written:
			case <-time.After(100 * time.Millisecond):
			case <-done:
				return
			}
			next := make(chan struct{})
			readers.Go(func() { relay(next) })
			<-next
		})
	}
	first := make(chan struct{})
	readers.Go(func() { relay(first) })
	<-first

	for range 20 {
		require.NoError(t, execute(t, writer, "INSERT INTO notes VALUES (zeroblob(4 << 20))"))
		log, err := os.Stat(path + "-wal")
		require.NoError(t, err)
		require.Less(t, log.Size(), int64(48<<20))
		select {
		case written <- struct{}{}:
		default:
		}
	}
}

func TestAReaderThatNeverEndsFailsNoWrite(t *testing.T) {
	t.Parallel()
	f := openFile(t, filepath.Join(t.TempDir(), "notes.db"))
	hold(t, f, func() {
		for range 3 {
			assert.NoError(t, execute(t, f, "INSERT INTO notes VALUES (zeroblob(17 << 20))"))
		}
	})
}
