package postgresql_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/vector/vectortest"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// session returns a function that runs statements on a connection of its own, and one that checks a condition.
func session(t *testing.T, url string) (exec func(statements string), holds func(condition string) bool) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close(context.WithoutCancel(t.Context())) })
	exec = func(statements string) {
		_, err := conn.Exec(t.Context(), statements)
		require.NoError(t, err)
	}
	return exec, func(condition string) (holds bool) {
		require.NoError(t, conn.QueryRow(t.Context(), "SELECT "+condition).Scan(&holds))
		return holds
	}
}

func testWritesBesideQueries(t *testing.T, url string) {
	t.Helper()
	exec, holds := session(t, url)
	d := vectortest.OpenDriver(t, specOf(url, "tablePrefix", "busy_", "index", "none", "maxConns", "4"))
	vectortest.RunBesideQueries(t, d, "other", func(string) vectortest.Stall {
		exec("BEGIN; LOCK TABLE busy_1")
		return vectortest.Stall{
			Context: t.Context,
			Full:    func() bool { return holds("count(*) >= 3 FROM pg_locks WHERE NOT granted") },
			End:     func() { exec("ROLLBACK") },
		}
	})
}

func testDeletionBesideABackup(t *testing.T, url string) {
	t.Helper()
	exec, holds := session(t, url)
	spec := specOf(url, "tablePrefix", "swept_", "index", "none")
	first := vectortest.OpenDriver(t, spec)
	first.Fill(t, "cars", vectortest.Numbered(3, 0))
	exec("CREATE TABLE swept_2026 ()") // it is not the store's
	exec("BEGIN; SELECT FROM swept_1")
	ctx, cancel := context.WithTimeout(t.Context(), eventually.Limit)
	defer cancel()
	require.NoError(t, first.DeleteCollection(ctx, "cars"))
	first.Fill(t, "cars", vectortest.Numbered(2, 0))
	require.NoError(t, first.Close())
	exec("ROLLBACK")
	require.True(t, holds("to_regclass('swept_1') IS NOT NULL"))

	second := vectortest.OpenDriver(t, spec)
	eventually.True(t, func() bool { return holds("count(*) = 0 FROM swept_deleted_collections") }, "a later sidecar finishes the deletion")
	require.True(t, holds("to_regclass('swept_1') IS NULL AND to_regclass('swept_2026') IS NOT NULL"))
	require.NoError(t, second.DeleteCollection(t.Context(), "cars"))
	eventually.True(t, func() bool { return holds("count(*) = 0 FROM pg_tables WHERE tablename = 'swept_2'") }, "the table is dropped")
}
