package postgresql

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/drivers/client/pgpool"
)

const (
	// deletedTable has the numbers of the deleted collections whose tables still exist. The first deletion creates it.
	deletedTable = "deleted_collections"
	// deletedTableLock is the advisory lock of the sidecar that does so.
	deletedTableLock int64 = 0x64617072_76656374
)

// DeleteCollection leaves the table to sweep. Dropping it waits for every query, vacuum and backup that reads it, and
// then for the file system.
func (s *store) DeleteCollection(ctx context.Context, name string) error {
	defer s.sweeper.Wake() // a commit may succeed although it reports an error
	return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
		var n int64
		switch err := tx.QueryRow(ctx, "DELETE FROM "+s.table("collections")+" WHERE name = $1 RETURNING n", name).Scan(&n); {
		case errors.Is(err, pgx.ErrNoRows):
			return vector.NoCollection(name)
		case err != nil:
			return err
		}
		exists, err := s.hasDeletedTable(ctx, tx)
		if err == nil && !exists {
			_, err = tx.Exec(ctx, fmt.Sprintf("SELECT pg_advisory_xact_lock(%d); CREATE TABLE IF NOT EXISTS %s (n bigint PRIMARY KEY)", deletedTableLock, s.table(deletedTable)))
		}
		if err == nil {
			_, err = tx.Exec(ctx, "INSERT INTO "+s.table(deletedTable)+" VALUES ($1) ON CONFLICT DO NOTHING", n)
		}
		return err
	})
}

func (s *store) hasDeletedTable(ctx context.Context, tx pgx.Tx) (exists bool, err error) {
	err = tx.QueryRow(ctx, "SELECT to_regclass($1) IS NOT NULL", s.table(deletedTable)).Scan(&exists)
	return exists, err
}

// sweep drops the table of one deleted collection. It counts as a reader, because it may wait for long.
func (s *store) sweep(ctx context.Context) (bool, error) {
	return pgpool.Read(ctx, s.pool, func() (more bool, err error) {
		err = pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) (err error) {
			more, err = s.dropOne(ctx, tx)
			return err
		})
		return more, err
	})
}

func (s *store) dropOne(ctx context.Context, tx pgx.Tx) (dropped bool, err error) {
	if exists, err := s.hasDeletedTable(ctx, tx); !exists {
		return false, err
	}
	// The choice is random, so that a table that stays locked does not hold up the others. A number that a restored
	// table of collections uses again is left alone. A read-only server leaves the work to its primary.
	var n int64
	switch err := tx.QueryRow(ctx, "SELECT n FROM "+s.table(deletedTable)+" WHERE n NOT IN (SELECT n FROM "+s.table("collections")+
		") AND current_setting('transaction_read_only') = 'off' ORDER BY random() LIMIT 1").Scan(&n); {
	case errors.Is(err, pgx.ErrNoRows):
		return false, nil
	case err != nil:
		return false, err
	}
	// An autovacuum gives way after deadlock_timeout, which is 1 s by default.
	_, err = tx.Exec(ctx, fmt.Sprintf("SET LOCAL lock_timeout = '2s'; DELETE FROM %s WHERE n = %d; DROP TABLE IF EXISTS %s", s.table(deletedTable), n, s.recordsTable(n)))
	if err != nil {
		return false, fmt.Errorf("drop the table %s of a deleted collection: %w", s.recordsTable(n), err)
	}
	return true, nil
}
