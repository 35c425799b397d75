package sqlite

import (
	"context"
	"fmt"

	commonsql "github.com/dapr/components-contrib/common/component/sql"
	library "github.com/dapr/components-contrib/state/sqlite"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlstate"
	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

var (
	accessType = unexported.MadeBy(func(log logger.Logger) any {
		return library.NewSQLiteStateStore(log).(*library.SQLiteStore).GetDBAccess()
	})
	collectorField     = unexported.Declare[commonsql.GarbageCollector]("gc", accessType)
	metadataTableField = unexported.Declare[string]("metadata.MetadataTableName", accessType)
)

// startCleanup replaces the driver's collector of expired rows, with the settings that the driver has read and checked.
func (s *Store) startCleanup(ctx context.Context) error {
	access := s.GetDBAccess()
	if err := (*collectorField.Of(access)).Close(); err != nil {
		return err
	}
	notes := *metadataTableField.Of(access)
	s.cleaner = sqlstate.StartCleaner(ctx, s.log, s.cleanupTable(notes), access.GetCleanupInterval())
	return nil
}

func (s *Store) cleanupTable(notes string) sqlstate.CleanedTable {
	return sqlstate.CleanedTable{
		Name: s.table,
		Exec: s.execInTurn,
		Query: func(ctx context.Context, value any, query string, args ...any) error {
			return s.db.QueryRowContext(context.WithoutCancel(ctx), query, args...).Scan(value)
		},
		Notes: sqlstate.CleanupNotes{
			Get:    "SELECT value FROM " + notes + " WHERE key = ?",
			Delete: "DELETE FROM " + notes + " WHERE key = ?",
			Put:    "REPLACE INTO " + notes + " (key, value) VALUES (?, ?)",
			Claim: "INSERT INTO " + notes + ` (key, value) VALUES (?, CURRENT_TIMESTAMP) ON CONFLICT (key) DO UPDATE SET value = CURRENT_TIMESTAMP
				WHERE (unixepoch() - unixepoch(value)) * 1000 > ?`,
		},
		Walk: &sqlstate.CleanupWalk{
			Column: "rowid", Parameters: [2]string{"?", "?"},
			Seek: func(condition string, offset int) string {
				return fmt.Sprintf("SELECT rowid FROM %s WHERE %s ORDER BY rowid LIMIT 1 OFFSET %d", s.table, condition, offset)
			},
			Delete: func(condition string) string {
				return "DELETE FROM " + s.table + " WHERE " + condition + " AND NOT " + unexpired
			},
		},
	}
}

// execInTurn executes a statement between the transactions of this sidecar.
func (s *Store) execInTurn(ctx context.Context, statement string, args ...any) (int64, error) {
	if err := acquire(ctx, s.writer); err != nil {
		return 0, err
	}
	defer func() { <-s.writer }()
	if err := s.guard.Check(); err != nil {
		return 0, err
	}
	changed, err := sqlstate.Affected(s.db.ExecContext(context.WithoutCancel(ctx), statement, args...))
	return changed, s.explain(err)
}
