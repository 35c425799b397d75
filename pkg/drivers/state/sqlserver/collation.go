package sqlserver

import (
	"context"
	"database/sql"
	"strings"
	"time"
)

// collationTimeout limits the query for the collation of the keys.
const collationTimeout = 10 * time.Second

// FoldsKeys tells an import whether the table takes different keys for the same one.
func (s *store) FoldsKeys() bool { return s.ignoresCase() }

// FoldKey returns the same text for keys that the table does not distinguish.
func (*store) FoldKey(key string) string { return strings.ToLower(key) }

// readIgnoresCase assumes the default collation, which ignores case, if the server does not name another.
func (s *store) readIgnoresCase() bool {
	ctx, cancel := context.WithTimeout(context.Background(), collationTimeout)
	defer cancel()
	const query = "SELECT collation_name FROM sys.columns WHERE object_id = OBJECT_ID(@table) AND name = 'Key'"
	var collation string
	err := s.writes.QueryRowContext(ctx, query, sql.Named("table", s.table)).Scan(&collation)
	return err != nil || strings.Contains(collation, "_CI_")
}
