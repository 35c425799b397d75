package sqlitefile

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// maxLogBytes is the size from which a write first empties the write-ahead log.
	maxLogBytes = 32 << 20
	// longestLogWait limits how long it waits for readers to do that.
	longestLogWait = 3 * time.Second

	// shrinkPages is how many pages one call of Shrink returns.
	shrinkPages = 4096
	// maxFreePages limits the cost of a page, for which SQLite may search the whole list of free ones.
	maxFreePages = 32_768
)

// limitLog empties a write-ahead log that has grown too long. SQLite reuses the log only in a moment when no reader
// needs it, and overlapping readers leave none while writes go on. So the writes pause until those readers have ended,
// but for at most half of this write's time. Readers never wait.
func (f *File) limitLog(ctx context.Context) {
	info, err := os.Stat(f.log)
	if err != nil || info.Size() <= maxLogBytes {
		f.stuckLog = 0
		return
	}
	if info.Size() <= 2*f.stuckLog { // a long reader, such as a backup, must not delay every write
		return
	}
	wait := longestLogWait
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/2)
	}
	f.stuckLog = info.Size()
	// Each attempt keeps the writers of other processes out while it waits. One long wait would not do, because SQLite
	// then insists on a lock that newer readers have taken over.
	for end := time.Now().Add(wait); time.Now().Before(end) && f.guard.Check() == nil; {
		began := time.Now()
		var busy bool
		if f.db.QueryRowContext(ctx, "PRAGMA wal_checkpoint(TRUNCATE)").Scan(&busy, new(int), new(int)) != nil {
			return // the write reports what is wrong with the file
		}
		if !busy {
			f.stuckLog = 0
			return
		}
		backoff.Sleep(ctx, longestPoll-time.Since(began)) // beside another process's checkpoint, it fails at once
	}
}

// allowShrinking prepares a file without tables for Shrink. It runs outside a transaction.
func (f *File) allowShrinking(ctx context.Context) error {
	var isEmpty bool
	if err := f.db.QueryRowContext(ctx, "SELECT count(*) = 0 FROM sqlite_schema").Scan(&isEmpty); err != nil || !isEmpty {
		return err
	}
	_, err := f.db.ExecContext(ctx, "PRAGMA auto_vacuum = INCREMENTAL; VACUUM")
	return err
}

// Shrink returns some free pages to the file system. Call it in
// each transaction that deletes a part of much data, because it does nothing once very many pages are free. Nor does it
// in a file that was created without Format.Shrinks. Later writes use such pages again.
func Shrink(ctx context.Context, tx *sql.Tx) error {
	var free int
	err := tx.QueryRowContext(ctx, "SELECT iif(auto_vacuum = 2, freelist_count, 0) FROM pragma_auto_vacuum, pragma_freelist_count").Scan(&free)
	if err != nil || free == 0 || free > maxFreePages {
		return err
	}
	_, err = tx.ExecContext(ctx, fmt.Sprintf("PRAGMA incremental_vacuum(%d)", shrinkPages))
	return err
}
