// Package sqlite is the state store for SQLite. The driver of components-contrib opens the
// file and creates the table. This package reads and writes the same
// rows with prepared statements, and adds a queue for writes.
//
// SQLite allows only one writer at a time. Others sleep and retry, and can fail with
// "database is locked". With the queue, the calls of one sidecar wait for their turn
// instead, and those that wait share one commit, and so one sync of the disk. Only other
// processes that use the same file can still cause retries.
package sqlite

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/sqlite"
	"github.com/dapr/kit/logger"
	"github.com/google/uuid"
	"modernc.org/sqlite"
	codes "modernc.org/sqlite/lib"

	"github.com/hyperdapr/dapr/pkg/drivers/client/sqlitefile"
	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlstate"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/system/disk"
	"github.com/hyperdapr/dapr/pkg/system/sqliteguard"
)

// Reads need the processor, not the disk, so about one runs on each core. Each has a connection with a cache of 2 MB.
const minReaders, maxReaders = 2, 8

// Store is a SQLite state store.
type Store struct {
	*library.SQLiteStore
	writer  chan struct{} // full during a transaction
	waiting chan *write   // has no buffer: the holder of writer receives the writes that join its transaction
	readers chan struct{} // has an element for each running read
	lock    fileLock      // guarded by writer

	log        logger.Logger
	table      string
	dir        string // of the file, or ""
	db         *sql.DB
	guard      *sqliteguard.Guard // nil in memory
	statements [statements]*sql.Stmt
	instances  instances
	cleaner    *sqlstate.Cleaner
}

// New returns a store. Call Init before other methods.
func New(log logger.Logger) state.Store {
	return &Store{
		SQLiteStore: library.NewSQLiteStateStore(log).(*library.SQLiteStore),
		log:         log,
		writer:      make(chan struct{}, 1),
		waiting:     make(chan *write),
		readers:     make(chan struct{}, min(max(runtime.GOMAXPROCS(0), minReaders), maxReaders)),
	}
}

// Init opens the database file. It creates the file if it does not exist.
func (s *Store) Init(ctx context.Context, md state.Metadata) error {
	table, _ := md.GetProperty("tableName")
	s.table = cmp.Or(table, "state")
	s.dir = dir(md)
	settings, err := sqlitefile.ForDryRun(ctx, s.log, sqlitefile.LibrarySettings(md.Properties))
	if err != nil {
		return err
	}
	md.Properties = withDefaultPragmas(settings)
	opened, err := sqlitefile.InitLibraryDriver(ctx, func() state.Store { return library.NewSQLiteStateStore(s.log) }, md)
	if err == nil {
		s.SQLiteStore = opened.(*library.SQLiteStore)
		s.db = s.GetDBAccess().GetConnection()
		s.db.SetMaxIdleConns(cap(s.readers) + 2) // with those of the writer and of a scan
		err = s.prepare(context.WithoutCancel(ctx))
		if lacksTable(err) && s.createIndex(ctx) == nil { // the triggers of the index have outlived its tables
			err = s.prepare(context.WithoutCancel(ctx))
		}
		if err == nil {
			err = s.readBusyTimeout(context.WithoutCancel(ctx))
		}
		if err == nil {
			s.guard, err = sqliteguard.Start(context.WithoutCancel(ctx), s.db, sqliteguard.RestartSidecars, driverreport.LostFilesReporter(ctx))
		}
		if err == nil {
			err = s.startCleanup(ctx)
		}
		return err
	}
	// If the directory does not exist, SQLite only says "out of memory".
	if _, statErr := os.Stat(s.dir); s.dir != "" && errors.Is(statErr, fs.ErrNotExist) {
		return fmt.Errorf("the directory %s of metadata connectionString does not exist: create it: %w", s.dir, err)
	}
	return s.explain(err)
}

// Ping returns an error if the database cannot be used.
func (s *Store) Ping(ctx context.Context) error { return s.guard.Explain(s.SQLiteStore.Ping(ctx)) }

// MaxInFlight tells the sidecar how many calls to admit. The writes of one shared commit wait while another runs.
func (*Store) MaxInFlight() int { return 2 * maxGroupOperations }

// Close closes the database. It also works after a failed Init.
func (s *Store) Close() error {
	s.cleaner.Stop()
	s.guard.Close()
	return s.SQLiteStore.Close()
}

// explain names a lost file or a full disk, for which SQLite has several errors that name no file.
func (s *Store) explain(err error) error {
	err = s.guard.Explain(err)
	const primaryCode = 0xff // the low byte of an extended result code
	e, ok := errors.AsType[*sqlite.Error](err)
	if !ok || s.dir == "" || !slices.Contains([]int{codes.SQLITE_FULL, codes.SQLITE_IOERR, codes.SQLITE_CANTOPEN}, e.Code()&primaryCode) {
		return err
	}
	return disk.Explain(s.dir, err)
}

// dir returns the directory of the database file. It returns "" if there is no file, or
// if connectionString has a form that directory cannot read.
func dir(md state.Metadata) string {
	name, _ := md.GetProperty("connectionString", "url")
	name, _, _ = strings.Cut(strings.TrimPrefix(name, "file:"), "?")
	if path, ok := strings.CutPrefix(name, "///"); ok { // a URI without a host
		name = "/" + path
		if filepath.VolumeName(path) != "" {
			name = path
		}
	}
	name, err := url.PathUnescape(name)
	if err != nil || name == "" || strings.HasPrefix(name, ":memory:") || strings.HasPrefix(name, "//") {
		return ""
	}
	return filepath.Dir(name)
}

// etagSeed is the metadata from which the ETag of a write follows. Without it, the ETag is random.
const etagSeed = "daprETagSeed"

// UniqueETags tells the building block that no ETag comes back: each is random, or follows from a random seed.
func (*Store) UniqueETags() map[string]string { return map[string]string{etagSeed: rand.Text()} }

// NextETag tells the building block the ETag of a write with the metadata of UniqueETags, which saves it a read.
func (*Store) NextETag(etag string, metadata map[string]string) string {
	return seededETag(etag, metadata)
}

func seededETag(old string, metadata map[string]string) string {
	if metadata[etagSeed] == "" {
		return ""
	}
	const customVersion = 8
	return uuid.NewHash(sha256.New(), uuid.Nil, []byte(old+metadata[etagSeed]), customVersion).String()
}

// NeverThrottles tells the building block that the database has no rate limit.
func (*Store) NeverThrottles() {}
