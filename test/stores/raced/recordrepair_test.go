package raced

import (
	"database/sql"
	"fmt"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
)

// busy is the first commit of an instance that works and expires.
func busy() record.Change {
	return record.Change{History: []*protos.HistoryEvent{started("order", 1)}, Working: true, Expires: second(9)}
}

// testCopiedInstance copies the rows of an instance without its entry, as a move to another database does.
func testCopiedInstance(t *testing.T, b *state.Block) { //nolint:thelper // it is the body of a test
	const from, to = "dapr.internal.default.original.workflow", "dapr.internal.default.copy.workflow"
	ctx, original := t.Context(), record.New(b, from, record.Options{})
	require.NoError(t, original.Commit(ctx, record.Blank("a"), busy()))
	for _, key := range keysOf(t, b, from, "a") {
		item, err := b.GetActorKey(ctx, from, "a", key)
		require.NoError(t, err)
		require.NoError(t, b.TransactActorKeys(ctx, to, "a", []state.Operation{{Type: "upsert", SaveRequest: state.SaveRequest{Key: key, Value: item.Data}}}))
	}
	want := due(t, original)
	require.Len(t, want, 2)
	require.Equal(t, want, due(t, record.New(b, to, record.Options{})))
}

// testDroppedIndex drops tables of the index and leaves the triggers. openStore starts a sidecar on the table "dropped".
func testDroppedIndex(t *testing.T, db *sql.DB, openStore func() *state.Block) { //nolint:thelper // it is the body of a test
	ctx, n := t.Context(), 0
	start := func() *record.Store { return record.New(openStore(), workflowType, record.Options{}) }
	drop := func(ending string) {
		_, err := db.ExecContext(ctx, "DROP TABLE dropped_workflows_v1"+ending)
		require.NoError(t, err)
	}
	create := func(records *record.Store) {
		n++
		require.NoError(t, records.Commit(ctx, record.Blank(fmt.Sprint(n)), busy()))
		require.True(t, records.Indexed())
		require.Len(t, due(t, records), 2*n)
		page, err := records.List(ctx, record.Query{})
		require.NoError(t, err)
		require.Equal(t, []int{n, n}, []int{len(page.Instances), page.Total})
	}
	running := start()
	create(running)
	_, err := db.ExecContext(ctx, fmt.Sprintf(addBacklog, "dropped_workflows_v1"))
	require.NoError(t, err)
	create(running)

	drop("")
	create(start())
	create(running)

	drop("_changes")
	_ = running.Commit(ctx, record.Blank("0"), busy()) // it notices the loss
	create(running)

	drop("")
	_ = running.Agenda().Walk(ctx, record.ListWorking, anyInstance, func(record.Summary) bool { return true }) // so does a read
	require.Len(t, due(t, running), 2*n)
}

func TestDroppedIndexOnSQLite(t *testing.T) {
	t.Parallel()
	file := unsyncedSQLite(t)
	db, err := sql.Open("sqlite", file)
	require.NoError(t, err)
	defer db.Close()
	testDroppedIndex(t, db, func() *state.Block {
		return open(t, spec("state.sqlite", "v1", map[string]string{"connectionString": file, "tableName": "dropped", "actorStateStore": "true"}))
	})
}

// testDroppedIndexOnPostgreSQL uses the protocol that a pooler may need.
func testDroppedIndexOnPostgreSQL(t *testing.T, url string) { //nolint:thelper // it is the body of a test
	db, err := sql.Open("pgx", url)
	require.NoError(t, err)
	defer db.Close()
	openStore := func() *state.Block {
		return open(t, spec("state.postgresql", "v1", map[string]string{
			"connectionString": url, "tableName": "dropped", "metadataTableName": "dropped_notes", "actorStateStore": "true", "queryExecMode": "exec",
		}))
	}
	testDroppedIndex(t, db, openStore)

	// The dump of a single table has its triggers, which a restore creates after the rows.
	ctx, records := t.Context(), record.New(openStore(), workflowType, record.Options{})
	want := due(t, records)
	var triggers string
	const dump = "SELECT string_agg(pg_get_triggerdef(oid), ';') FROM pg_trigger WHERE tgrelid = 'dropped'::regclass"
	require.NoError(t, db.QueryRowContext(ctx, dump).Scan(&triggers))
	_, err = db.ExecContext(ctx, "CREATE TABLE dump (LIKE dropped INCLUDING ALL); INSERT INTO dump OVERRIDING SYSTEM VALUE TABLE dropped;"+
		"DELETE FROM dropped; DROP TABLE dropped; ALTER TABLE dump RENAME TO dropped;"+triggers)
	require.NoError(t, err)
	require.Equal(t, want, due(t, record.New(openStore(), workflowType, record.Options{})), "a restored table gets a new index")
}

// testEvictedKey removes one key of the index on Redis. Commits create it again before the next list.
func testEvictedKey(t *testing.T, s indexedStore) { //nolint:thelper // it is the body of a test
	for _, key := range []string{"entries", "lists"} {
		actorType := "dapr.internal.default." + key + ".workflow"
		ctx, records, a := t.Context(), record.New(s.block, actorType, record.Options{}), record.Blank("a")
		require.NoError(t, records.Commit(ctx, a, record.Change{History: []*protos.HistoryEvent{started("order", 1)}}))
		require.NoError(t, records.Commit(ctx, record.Blank("b"), busy()))
		require.NoError(t, s.client.Del(ctx, "app||"+actorType+"||index-v1-"+key).Err())
		require.NoError(t, records.Commit(ctx, a, record.Change{History: []*protos.HistoryEvent{failed()}}))
		require.NoError(t, records.Commit(ctx, record.Blank("c"), busy()))
		scanning := withoutIndex(s.block, actorType)
		require.Equal(t, allPages(t, scanning, record.Query{}), allPages(t, records, record.Query{}), "without its %s", key)
		require.Equal(t, due(t, scanning), due(t, records), "without its %s", key)
	}
}

// addBacklog adds more changes than one transaction folds into the counts. Only all of them together cancel out.
const addBacklog = `WITH RECURSIVE series (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM series WHERE i < 10100)
	INSERT INTO %[1]s_changes SELECT app, name, status, place, CASE WHEN i < 10100 THEN 1 ELSE -10099 END
	FROM series, (SELECT * FROM %[1]s WHERE status IS NOT NULL LIMIT 1) AS one`
