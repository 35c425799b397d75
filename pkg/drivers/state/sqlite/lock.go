package sqlite

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/drivers/client/sqlitefile"
)

// SQLite's write lock has no queue, and a commit holds it while it syncs. So on a slow disk, a busy sidecar frees it only
// for microseconds between its commits. SQLite's own wait polls every 100 ms, and would miss those moments until the
// writes of the other apps in the file have timed out.
const (
	// lockPoll is the pause between two attempts to take the lock.
	lockPoll = time.Millisecond
	// lockGap is how long a busy sidecar leaves the lock to others. It is longer than lockPoll.
	lockGap = 2 * time.Millisecond
	// heldPerFree is how many times longer a sidecar may hold the lock than it leaves it free.
	heldPerFree = 20
)

// fileLock is this sidecar's use of the write lock.
type fileLock struct {
	busyTimeout time.Duration
	freed       time.Time     // when the last transaction has ended
	owed        time.Duration // how much longer the lock should have been free
}

// readBusyTimeout asks SQLite, because the settings have several ways to set that timeout.
func (s *Store) readBusyTimeout(ctx context.Context) error {
	var milliseconds int64
	err := s.db.QueryRowContext(ctx, "PRAGMA busy_timeout").Scan(&milliseconds)
	s.lock.busyTimeout = time.Duration(milliseconds) * time.Millisecond
	return err
}

// begin starts a transaction that has the write lock, and that outlives ctx. The caller must hold s.writer. It must call
// end afterwards, which rolls the transaction back unless it was committed.
func (s *Store) begin(ctx context.Context) (tx *sql.Tx, end func(), err error) {
	ctx = context.WithoutCancel(ctx)
	s.lock.yield()
	conn, err := s.db.Conn(ctx)
	if err != nil {
		return nil, nil, err
	}
	if tx, err = s.lock.take(ctx, conn); err != nil {
		_ = conn.Close() // it only returns to the pool
		return nil, nil, err
	}
	taken := time.Now()
	return tx, func() {
		_ = tx.Rollback() // it fails after a commit, and if SQLite has rolled back by itself
		_ = conn.Close()
		s.lock.freed = time.Now()
		s.lock.owed += s.lock.freed.Sub(taken) / heldPerFree
	}, nil
}

// yield pauses if the lock was hardly free of late. With commits of 10 ms in a row, it does so after every fourth.
func (l *fileLock) yield() {
	l.owed = max(l.owed-time.Since(l.freed), 0)
	if l.owed >= lockGap {
		time.Sleep(lockGap)
		l.owed = 0
	}
}

// take polls for the lock, in place of SQLite's own wait.
func (l *fileLock) take(ctx context.Context, conn *sql.Conn) (*sql.Tx, error) {
	if _, err := conn.ExecContext(ctx, "PRAGMA busy_timeout = 0"); err != nil {
		return nil, err
	}
	// This pragma fails only on a closed connection, which the transaction then reports.
	defer conn.ExecContext(ctx, fmt.Sprint("PRAGMA busy_timeout = ", l.busyTimeout.Milliseconds())) //nolint:errcheck // see above
	deadline := time.Now().Add(l.busyTimeout)
	for {
		tx, err := conn.BeginTx(ctx, nil)
		if !sqlitefile.IsLocked(err) || !time.Now().Before(deadline) {
			return tx, err
		}
		time.Sleep(lockPoll)
	}
}
