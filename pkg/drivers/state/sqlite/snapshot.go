package sqlite

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// A snapshot reads pages of at most so many rows, and about so many bytes.
const snapshotRows, snapshotBytes = 1000, 1 << 20

type snapshot struct {
	store *Store
	tx    *sql.Tx
}

// Snapshot implements driver.Snapshotter.
func (s *Store) Snapshot(ctx context.Context) (driver.Snapshot, error) {
	var mode string
	if err := s.db.QueryRowContext(ctx, "PRAGMA journal_mode").Scan(&mode); err != nil {
		return nil, s.guard.Explain(err)
	}
	if mode != "wal" {
		return nil, fmt.Errorf("the database has the journal mode %q, in which a snapshot would block the app's writes: "+
			"use a file without disableWAL, or stop the app and export without --live", mode)
	}
	tx, err := s.db.BeginTx(context.WithoutCancel(ctx), &sql.TxOptions{ReadOnly: true})
	if err != nil {
		return nil, s.guard.Explain(err)
	}
	taken := snapshot{s, tx}
	// The first read fixes the moment, not BEGIN.
	if err := tx.QueryRowContext(ctx, "SELECT count(*) FROM sqlite_schema").Scan(new(int)); err != nil {
		taken.Close(ctx)
		return nil, s.guard.Explain(err)
	}
	return taken, nil
}

// Rows implements driver.Snapshot.
func (s snapshot) Rows(ctx context.Context, prefix string, visit func(*driver.Row) error) error {
	for from := ""; ; {
		page, err := s.store.readRows(ctx, s.tx, prefix, from, snapshotRows, snapshotBytes)
		if err != nil || len(page) == 0 {
			return err
		}
		from = page[len(page)-1].Key + "\x00"
		for i := range page {
			if err := visit(&page[i]); err != nil {
				return err
			}
		}
	}
}

// Close implements driver.Snapshot.
func (s snapshot) Close(context.Context) {
	_ = s.tx.Rollback() // the transaction has written nothing
}
