package sqlite

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/require"
)

// Settings of state.sqlite: tableName.
func TestABulkWriteIsOneCommit(t *testing.T) {
	s, md := newStore(), properties(filepath.Join(t.TempDir(), "state.db"))
	md.Properties["tableName"] = "carts"
	require.NoError(t, s.Init(t.Context(), md))
	defer func() { require.NoError(t, s.Close()) }()
	_, err := s.db.ExecContext(t.Context(), "PRAGMA wal_checkpoint(TRUNCATE)")
	require.NoError(t, err)

	sets := make([]state.SetRequest, maxGroupOperations)
	for i := range sets {
		sets[i] = state.SetRequest{Key: fmt.Sprint(i), Value: i}
	}
	sets[1].ETag = new("old")
	require.Equal(t, "conflict", outcome(s.BulkSet(t.Context(), sets, state.BulkStoreOpts{Parallelism: 1})))
	var pages, rows int // each commit adds the pages that it has changed to the log
	require.NoError(t, s.db.QueryRowContext(t.Context(), "PRAGMA wal_checkpoint").Scan(new(int), &pages, new(int)))
	require.Less(t, pages, 25)
	require.NoError(t, s.db.QueryRowContext(t.Context(), "SELECT count(*) FROM carts").Scan(&rows))
	require.Equal(t, len(sets)-1, rows)
}
