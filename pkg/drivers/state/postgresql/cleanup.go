package postgresql

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlstate"
)

// cleanupTable describes how expired rows are deleted.
func (s *store) cleanupTable() sqlstate.CleanedTable {
	// A prepared statement would keep its plan for a nearly empty table, which is a full scan.
	unprepared := func(args []any) []any { return append([]any{pgx.QueryExecModeExec}, args...) }
	table := sqlstate.CleanedTable{
		Name: s.table,
		Exec: func(ctx context.Context, statement string, args ...any) (int64, error) {
			tag, err := s.pool.Exec(ctx, statement, unprepared(args)...)
			return tag.RowsAffected(), err
		},
		Query: func(ctx context.Context, value any, query string, args ...any) error {
			return s.pool.QueryRow(ctx, query, unprepared(args)...).Scan(value)
		},
		Notes: sqlstate.CleanupNotes{
			Get:    "SELECT value FROM " + s.metadata + " WHERE key = $1",
			Delete: "DELETE FROM " + s.metadata + " WHERE key = $1",
			Put:    "INSERT INTO " + s.metadata + " (key, value) VALUES ($1, $2) ON CONFLICT (key) DO UPDATE SET value = excluded.value",
			Claim: "INSERT INTO " + s.metadata + ` AS noted (key, value) VALUES ($1, now()::text) ON CONFLICT (key) DO UPDATE SET value = now()::text
				WHERE noted.value::timestamptz < now() - $2::int8 * interval '1 millisecond'`,
		},
	}
	if s.layout == &cockroachDB { // It looks keys up in the index only if their array is a constant.
		table.SelectOldest = fmt.Sprintf("SELECT ARRAY(SELECT key FROM %s WHERE %[2]s <= now() ORDER BY %[2]s LIMIT $1)", s.table, s.layout.expires)
		table.DeleteOldest = fmt.Sprintf("DELETE FROM %s WHERE key = ANY ($1::text[]) AND %s <= now()", s.table, s.layout.expires)
		return table
	}
	if s.layout.indexExpiry {
		table.DeleteOldest = s.deleteExpired("ORDER BY " + s.layout.expires + " LIMIT $1")
		return table
	}
	table.Walk = &sqlstate.CleanupWalk{
		Column: "row_id", Parameters: [2]string{"$1", "$2"}, // its order is closer to that on the disk than the key's
		Seek: func(condition string, offset int) string {
			return fmt.Sprintf("SELECT row_id::text AS bound FROM %s WHERE %s ORDER BY row_id LIMIT 1 OFFSET %d", s.table, condition, offset)
		},
		Delete: func(condition string) string { return s.deleteExpired("AND " + condition) },
	}
	return table
}

// deleteExpired returns the statement that deletes some expired rows. choice continues the query for them.
func (s *store) deleteExpired(choice string) string {
	return fmt.Sprintf("DELETE FROM %[1]s WHERE key = ANY (ARRAY(SELECT key FROM %[1]s WHERE %[2]s <= now() %[3]s FOR UPDATE SKIP LOCKED)) AND %[2]s <= now()",
		s.table, s.layout.expires, choice)
}
