package sqlserver

import (
	"context"
	"fmt"

	commonsql "github.com/dapr/components-contrib/common/component/sql"

	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlstate"
	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

var collectorField = unexported.Declare[commonsql.GarbageCollector]("gc", versions...)

// startCleanup replaces the driver's collector of expired rows, with the settings that the driver has read and checked.
func (s *store) startCleanup(ctx context.Context) error {
	interval := s.GetCleanupInterval()
	if interval == nil { // the driver has no collector either
		return nil
	}
	if err := (*collectorField.Of(s.libraryStore)).Close(); err != nil {
		return err
	}
	s.cleaner = sqlstate.StartCleaner(ctx, s.log, s.cleanupTable(tableOf(s.libraryStore, metadataTableField)), *interval)
	return nil
}

func (s *store) cleanupTable(notes string) sqlstate.CleanedTable {
	upsert := func(value, condition string) string {
		return fmt.Sprintf(`MERGE %s WITH (HOLDLOCK) AS noted USING (SELECT @p1 AS [Key], %s AS [Value]) AS given ON noted.[Key] = given.[Key]
			WHEN MATCHED %s THEN UPDATE SET [Value] = given.[Value]
			WHEN NOT MATCHED THEN INSERT ([Key], [Value]) VALUES (given.[Key], given.[Value]);`, notes, value, condition)
	}
	return sqlstate.CleanedTable{
		Name: s.table,
		Exec: func(ctx context.Context, statement string, args ...any) (int64, error) {
			return sqlstate.Affected(s.writes.ExecContext(ctx, statement, args...))
		},
		Query: func(ctx context.Context, value any, query string, args ...any) error {
			return s.writes.QueryRowContext(ctx, query, args...).Scan(value)
		},
		Notes: sqlstate.CleanupNotes{
			Get:    "SELECT [Value] FROM " + notes + " WHERE [Key] = @p1",
			Delete: "DELETE FROM " + notes + " WHERE [Key] = @p1",
			Put:    upsert("@p2", ""),
			Claim: upsert("CONVERT(NVARCHAR(40), SYSUTCDATETIME(), 126)",
				"AND DATEDIFF_BIG(millisecond, TRY_CAST(noted.[Value] AS DATETIME2), SYSUTCDATETIME()) > @p2"),
			// The key of the metadata table has the type and the length of the state's key.
			Fits: func(key string) bool { return s.hasTextKeys() && s.CheckKey(key) == nil },
		},
		Walk: &sqlstate.CleanupWalk{
			Column: "[Key]", Parameters: [2]string{"@p1", "@p2"},
			Seek: func(condition string, offset int) string {
				return fmt.Sprintf("SELECT CONVERT(NVARCHAR(4000), [Key]) FROM %s WHERE %s ORDER BY [Key] OFFSET %d ROWS FETCH NEXT 1 ROWS ONLY", s.table, condition, offset)
			},
			Delete: func(condition string) string {
				return "DELETE FROM " + s.table + " WHERE " + condition + " AND [ExpireDate] < GETDATE()"
			},
		},
	}
}
