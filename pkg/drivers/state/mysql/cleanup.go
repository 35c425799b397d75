package mysql

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlstate"
)

// cleanupTable describes how expired rows are deleted. notes is the quoted name of the metadata table.
func (s *Store) cleanupTable(notes string) sqlstate.CleanedTable {
	return sqlstate.CleanedTable{
		Name: s.name,
		Exec: func(ctx context.Context, statement string, args ...any) (changed int64, err error) {
			err = s.gate.Do(ctx, func() (err error) {
				changed, err = sqlstate.Affected(s.db.ExecContext(ctx, statement, args...))
				return err
			})
			return changed, err
		},
		Query: s.queryValue,
		Notes: sqlstate.CleanupNotes{
			Get:    "SELECT value FROM " + notes + " WHERE id = ?",
			Delete: "DELETE FROM " + notes + " WHERE id = ?",
			Put:    "REPLACE INTO " + notes + " (id, value) VALUES (?, ?)",
			Claim: "INSERT INTO " + notes + ` (id, value) VALUES (?, CURRENT_TIMESTAMP) ON DUPLICATE KEY UPDATE
				value = IF(CURRENT_TIMESTAMP > DATE_ADD(value, INTERVAL ? * 1000 MICROSECOND), CURRENT_TIMESTAMP, value)`,
		},
		// The index has this order. With the id in it, a replica that repeats the statement deletes the same rows.
		DeleteOldest: "DELETE FROM " + s.table + " WHERE expiredate <= CURRENT_TIMESTAMP ORDER BY expiredate, id LIMIT ?",
	}
}
