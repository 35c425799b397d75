// Package sqlitefile is the SQLite database of a search or vector store. Several processes share its file, which the
// first write creates. The package also opens the SQLite drivers of components-contrib on such a file.
package sqlitefile

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dapr/components-contrib/metadata"
	"modernc.org/sqlite"
	codes "modernc.org/sqlite/lib"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
	"github.com/hyperdapr/dapr/pkg/system/atomicfile"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/sqliteguard"
)

// ErrNoFile is the error of Read and Update before anything was written.
var ErrNoFile = errors.New("the database does not exist yet")

// Format describes the tables of one kind of store. Stores of different kinds can share a file.
type Format struct {
	// Name and Version are stored in the table dapr_formats. A file with another version is refused.
	Name    string
	Version int
	// Schema has the statements that create the tables.
	Schema string
	// Additions has the older versions that are accepted too, with statements that add to them what they lack. Those run
	// whenever a sidecar opens the file. It keeps its version, so older sidecars can still share it.
	Additions map[int]string
	// Shrinks makes a file that this store creates ready for Shrink.
	Shrinks bool
}

// File is a database that opens at its first use. It is safe for concurrent use. Its transactions are repeated while
// another process has locked the file, until their context ends. So their functions may run more than once, and
// they must not start another transaction.
type File struct {
	path     string // empty in memory
	format   Format
	db       *sql.DB
	turns    turns
	ready    atomic.Bool // the tables exist
	pinned   *sql.Conn   // keeps a database in memory alive; guarded by the writer's turn, like the next two
	log      string      // the path of the write-ahead log, and empty in memory
	stuckLog int64       // its size when readers last kept it from being emptied

	guard  *sqliteguard.Guard // nil in memory; set before ready
	report func(error)        // gets the guard's error
}

// New returns the database of the setting connectionString, which is a path or a file: URI. It does not touch the file.
// ctx is that with which the driver is opened.
func New(ctx context.Context, settings metadata.Base, format Format) (*File, error) {
	connectionString, _ := settings.GetProperty("connectionString")
	path, query, _ := strings.Cut(strings.TrimSpace(connectionString), "?")
	if rest, isURI := strings.CutPrefix(path, "file:"); isURI {
		var err error
		if path, err = url.PathUnescape(strings.TrimPrefix(rest, "//")); err != nil {
			return nil, fmt.Errorf("connectionString is not a valid URI: %w", err)
		}
	}
	if path == "" || path == ":memory:" || query != "" {
		return nil, fmt.Errorf("set connectionString to the path of a file, without options, or use the type %s.in-memory", format.Name)
	}
	if err := dryrun.Stop(ctx); err != nil {
		return nil, err
	}
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	uri := url.URL{Path: "/" + strings.TrimPrefix(filepath.ToSlash(path), "/")}
	options := "?mode=rw&_pragma=journal_mode(WAL)" + syncOptions(settings)
	return open(path, "file:"+uri.EscapedPath()+options, format, driverreport.LostFilesReporter(ctx))
}

// syncOptions makes each commit wait for the disk, unless the file ends with a run of "dapr test". On macOS, only
// fullfsync empties the drive's cache.
func syncOptions(settings metadata.Base) string {
	if disposable, _ := settings.GetProperty(testapi.DisposableSetting); disposable == "true" {
		return "&_pragma=synchronous(OFF)"
	}
	return "&_pragma=synchronous(FULL)&_pragma=fullfsync(ON)"
}

// InMemory returns a new database without a file.
func InMemory(format Format) (*File, error) {
	return open("", "file:/"+rand.Text()+"?vfs=memdb", format, nil)
}

func open(path, uri string, format Format, report func(error)) (*File, error) {
	// SQLite's own wait for a lock ignores the context, so it is short. Temporary data stays in memory, because a container
	// with a read-only root has no directory for it.
	db, err := sql.Open("sqlite", uri+"&_txlock=immediate&_pragma=busy_timeout(50)&_pragma=temp_store(MEMORY)")
	if err != nil {
		return nil, err
	}
	readers := runtime.GOMAXPROCS(0) + 1
	db.SetMaxOpenConns(readers + 2) // with those of the writer and the guard
	db.SetMaxIdleConns(readers + 1)
	return &File{path: path, format: format, db: db, turns: newTurns(readers, path == ""), report: report}, nil
}

// Read calls do with a snapshot. It returns ErrNoFile if there is no database.
func (f *File) Read(ctx context.Context, do func(*sql.Tx) error) error {
	if !f.ready.Load() {
		if err := f.Update(ctx, func(*sql.Tx) error { return nil }); err != nil {
			return err
		}
	}
	return f.turns.read(ctx, func() error {
		return retry(ctx, func() error { return f.transact(ctx, true, do) })
	})
}

// Update is Write, but returns ErrNoFile if there is no database.
func (f *File) Update(ctx context.Context, do func(*sql.Tx) error) error {
	if !f.ready.Load() && f.path != "" {
		if _, err := os.Stat(f.path); errors.Is(err, fs.ErrNotExist) {
			return ErrNoFile
		}
	}
	return f.Write(ctx, do)
}

// Write calls do in a transaction, which it commits unless do fails. It creates the database if there is none.
func (f *File) Write(ctx context.Context, do func(*sql.Tx) error) error {
	return f.turns.write(ctx, func() error {
		if !f.ready.Load() {
			if err := retry(ctx, func() error { return f.prepare(ctx) }); err != nil {
				return fmt.Errorf("open the database %s: %w", f.path, err)
			}
			f.ready.Store(true)
		}
		f.limitLog(ctx)
		return retry(ctx, func() error { return f.transact(ctx, false, do) })
	})
}

func (f *File) prepare(ctx context.Context) (err error) {
	switch {
	case f.guard != nil: // an earlier attempt has opened the file
	case f.path != "":
		if f.db.Stats().OpenConnections == 0 {
			err = create(f.path)
		}
		if err == nil {
			f.guard, err = sqliteguard.Start(ctx, f.db, sqliteguard.RestartSidecars, f.report)
		}
	case f.pinned == nil:
		f.pinned, err = f.db.Conn(ctx)
	}
	if err == nil && f.format.Shrinks {
		err = f.guard.Explain(f.allowShrinking(ctx))
	}
	if err != nil {
		return err
	}
	return f.transact(ctx, false, func(tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS dapr_formats (name TEXT PRIMARY KEY, version INTEGER NOT NULL)"); err != nil {
			return err
		}
		if f.path != "" { // SQLite follows symbolic links
			if err := tx.QueryRowContext(ctx, "SELECT file || '-wal' FROM pragma_database_list WHERE name = 'main'").Scan(&f.log); err != nil {
				return err
			}
		}
		var version int
		err := tx.QueryRowContext(ctx, "SELECT version FROM dapr_formats WHERE name = ?", f.format.Name).Scan(&version)
		switch {
		case errors.Is(err, sql.ErrNoRows):
			if _, err = tx.ExecContext(ctx, f.format.Schema); err == nil {
				_, err = tx.ExecContext(ctx, "INSERT INTO dapr_formats VALUES (?, ?)", f.format.Name, f.format.Version)
			}
		case err == nil && f.format.Additions[version] != "":
			_, err = tx.ExecContext(ctx, f.format.Additions[version])
		case err == nil && version != f.format.Version:
			err = fmt.Errorf("its %s tables have version %d, and this sidecar reads version %d: upgrade the sidecar", f.format.Name, version, f.format.Version)
		}
		return err
	})
}

// create makes a file that only its owner can read. It never opens one that exists, because closing that would release
// the locks that other connections of this process have.
func create(path string) error {
	if err := atomicfile.MakeDirectory(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return file.Close()
}

func (f *File) transact(ctx context.Context, readOnly bool, do func(*sql.Tx) error) error {
	if err := f.guard.Check(); err != nil {
		return err
	}
	tx, err := f.db.BeginTx(ctx, &sql.TxOptions{ReadOnly: readOnly})
	if err != nil {
		return f.guard.Explain(err)
	}
	defer func() { _ = tx.Rollback() }() // it fails after a commit
	if err := do(tx); err != nil {
		return err
	}
	return tx.Commit()
}

func retry(ctx context.Context, do func() error) error {
	const primaryCode = 0xff // the low byte of an extended result code
	pauses := backoff.Doubling{First: 2 * time.Millisecond, Longest: longestPoll, Jitter: true}
	for {
		err := do()
		if e, ok := errors.AsType[*sqlite.Error](err); !ok || e.Code()&primaryCode != codes.SQLITE_BUSY {
			return err
		}
		if pauses.Wait(ctx) != nil {
			return fmt.Errorf("another program keeps the database locked: %w", ctx.Err())
		}
	}
}

// Close waits for a running write, and closes the database.
func (f *File) Close() error {
	f.turns.writer <- struct{}{}
	defer func() { <-f.turns.writer }()
	if f.pinned != nil {
		_ = f.pinned.Close() // it only returns to the pool
	}
	f.guard.Close()
	return f.db.Close()
}
