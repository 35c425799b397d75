// Package sqliteguard applies package fileguard to a SQLite database: to its file, its write-ahead log and the index of
// that log.
//
// The three belong together, and SQLite does not check that they do. A process that opens a new or restored file would
// read it through the old log. So when one of them is lost, the guard closes the database, and leaves no log behind.
package sqliteguard

import (
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"os"
	"sync"
	"time"

	"modernc.org/sqlite"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/fileguard"
)

// RestartSidecars is the fix for the database of a component.
const RestartSidecars = "restart the sidecars that use it"

const (
	logSuffix, indexSuffix = "-wal", "-shm"
	// checkpointTimeout is how long a guard waits for other connections before it leaves the log as it is.
	checkpointTimeout = 5 * time.Second
)

// Guard watches one database. It is safe for concurrent use. A nil Guard watches nothing.
type Guard struct {
	db    *sql.DB
	path  string
	files *fileguard.Guard
	// pinned keeps the files open, because the last connection of all processes deletes the log.
	pinned *sql.Conn
	report func(error)

	stop     context.CancelFunc
	watching sync.WaitGroup
}

// Start watches the files of db, and keeps one of its connections until Close. It returns nil for a database in memory.
// fix goes into the errors. report gets the error once when a file is lost, and nil at Close.
func Start(ctx context.Context, db *sql.DB, fix string, report func(error)) (*Guard, error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return nil, err
	}
	g := &Guard{db: db, pinned: conn, report: report}
	targets, isShared, err := g.inspect(ctx)
	if err == nil && len(targets) > 0 {
		g.files, err = fileguard.New(fix, targets...)
	}
	if g.files == nil || !isShared { // the connection may be the only one that works
		_ = conn.Close() // it only returns to the pool
		g.pinned = nil
	}
	if g.files == nil {
		return nil, err
	}
	ctx, g.stop = context.WithCancel(context.WithoutCancel(ctx))
	g.watching.Go(func() { g.watch(ctx) })
	return g, nil
}

// inspect asks SQLite for the files, because the connection string has many forms. isShared reports whether other
// connections can use them beside this one.
func (g *Guard) inspect(ctx context.Context) (targets []fileguard.Target, isShared bool, err error) {
	var journal, locking string
	// Reading the schema opens the log.
	const query = `SELECT file, journal_mode, locking_mode, (SELECT count(*) FROM sqlite_master)
		FROM pragma_database_list, pragma_journal_mode, pragma_locking_mode WHERE name = 'main'`
	if err := g.pinned.QueryRowContext(ctx, query).Scan(&g.path, &journal, &locking, new(int)); err != nil {
		return nil, false, err
	}
	if g.path == "" || journal == "memory" && !exists(g.path) {
		return nil, false, nil
	}
	targets, isShared = []fileguard.Target{{Path: g.path}}, locking == "normal"
	for _, path := range []string{g.path + logSuffix, g.path + indexSuffix} {
		if journal == "wal" && isShared && exists(path) { // some of SQLite's VFSes keep the index in memory
			targets = append(targets, fileguard.Target{Path: path})
		}
	}
	return targets, isShared, nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// Check returns a *fileguard.LostError once a file was deleted or replaced. The guard then closes the database.
func (g *Guard) Check() error {
	if g == nil {
		return nil
	}
	return g.files.Check()
}

// Explain replaces an error of the database with that of Check, if there is one.
func (g *Guard) Explain(err error) error {
	if err == nil {
		return nil
	}
	if lost := g.Check(); lost != nil {
		return lost
	}
	return err
}

// Close stops watching. Call it before the database is closed.
func (g *Guard) Close() {
	if g != nil {
		g.stop()
		g.watching.Wait()
		g.report(nil)
	}
}

func (g *Guard) watch(ctx context.Context) {
	defer g.files.Close()
	if g.pinned != nil {
		defer g.pinned.Close()
	}
	lost := g.files.Wait(ctx)
	if lost == nil {
		return
	}
	_ = g.db.Close() // lost is the cause of any error
	if g.pinned != nil {
		g.retireLog(context.WithoutCancel(ctx))
	}
	g.report(lost)
}

// retireLog moves the commits of the log into the file that this process has open, and deletes the log. If only the log
// was deleted, that saves the commits.
func (g *Guard) retireLog(ctx context.Context) {
	// The last connection would delete whatever log is at the path.
	_ = g.pinned.Raw(func(conn any) error {
		_, err := conn.(sqlite.FileControl).FileControlPersistWAL("main", 1)
		return err
	})
	log, index := g.path+logSuffix, g.path+indexSuffix
	info, err := os.Stat(log)
	hasSuccessor := err == nil && info.Size() > 0 && !g.files.InPlace(log) // another process has begun a new log
	if hasSuccessor || !g.checkpoint(ctx) {
		return
	}
	for _, path := range []string{index, log} {
		if g.files.InPlace(path) {
			_ = os.Remove(path) // the log is empty, so it does no harm
		}
	}
}

// checkpoint reports whether it has emptied the log.
func (g *Guard) checkpoint(ctx context.Context) bool {
	waiting, cancel := context.WithTimeout(ctx, checkpointTimeout)
	defer cancel()
	// SQLite's own wait for a lock has the length that the user has chosen.
	if _, err := g.pinned.ExecContext(ctx, "PRAGMA busy_timeout = 0"); err != nil {
		return false
	}
	pauses := backoff.Doubling{First: 2 * time.Millisecond, Longest: 200 * time.Millisecond, Jitter: true}
	for {
		var busy bool
		if err := g.pinned.QueryRowContext(ctx, "PRAGMA wal_checkpoint(TRUNCATE)").Scan(&busy, new(int), new(int)); err != nil {
			return false
		}
		if !busy || pauses.Wait(waiting) != nil {
			return !busy
		}
	}
}
