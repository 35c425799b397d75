package raced

import (
	"database/sql"
	"fmt"
	"math"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	contrib "github.com/dapr/components-contrib/state"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// beyondSample is a number of instances whose oldest is in no sample.
const beyondSample = 40

// createBusy creates the instances "0", "1" and so on, in that order of time.
func createBusy(t *testing.T, records *record.Store, n int) {
	t.Helper()
	for i := range n {
		c := busy()
		c.History = []*protos.HistoryEvent{started("order", i)}
		require.NoError(t, records.Commit(t.Context(), record.Blank(fmt.Sprint(i)), c))
	}
}

func fail(t *testing.T, records *record.Store, id string) {
	t.Helper()
	in, err := records.Load(t.Context(), id)
	require.NoError(t, err)
	require.NoError(t, records.Commit(t.Context(), in, record.Change{History: []*protos.HistoryEvent{failed()}, Expires: second(99)}))
}

// requireRightIndex starts a sidecar. What it reads from the index must be what a scan finds, with these numbers of
// running and failed instances.
func requireRightIndex(t *testing.T, b *state.Block, actorType string, reindex bool, running, failed int) {
	t.Helper()
	store := &countedScans{countedReads: countedReads{Block: b}}
	records, scanning := record.New(store, actorType, record.Options{}), withoutIndex(b, actorType)
	if reindex {
		allPages(t, records, record.Query{Reindex: true, Statuses: []protos.OrchestrationStatus{statusPending}})
	}
	got := due(t, records) // as the recovery does, before any list
	require.Len(t, got, 2*running+failed)
	require.Equal(t, due(t, scanning), got)
	for _, q := range []record.Query{{Statuses: []protos.OrchestrationStatus{statusRunning}}, {Name: "order"}, {}} {
		require.Equal(t, allPages(t, scanning, q), allPages(t, records, q))
	}
	require.Zero(t, store.scans.Load())
}

// testRestoredRows puts back saved rows of metadata. They have the signature, so no store marks their entries.
func testRestoredRows(t *testing.T, b *state.Block) { //nolint:thelper // it is the body of a test
	const actorType = "dapr.internal.default.restored.workflow"
	ctx, records := t.Context(), record.New(b, actorType, record.Options{})
	save := func(id string) (restore func()) {
		item, err := b.GetActorKey(ctx, actorType, id, "metadata")
		require.NoError(t, err)
		return func() {
			require.NoError(t, b.TransactActorKeys(ctx, actorType, id, []state.Operation{{Type: "upsert", SaveRequest: state.SaveRequest{Key: "metadata", Value: item.Data}}}))
		}
	}
	createBusy(t, records, beyondSample)
	const oldest, newest = "0", "39"
	oldestBefore, newestBefore := save(oldest), save(newest)
	fail(t, records, oldest)
	fail(t, records, newest)
	oldestAfter, newestAfter := save(oldest), save(newest)

	oldestBefore()
	newestBefore()
	requireRightIndex(t, b, actorType, false, beyondSample, 0)
	oldestAfter()
	newestAfter()
	requireRightIndex(t, b, actorType, false, beyondSample-2, 2)
	oldestBefore()
	requireRightIndex(t, b, actorType, true, beyondSample-1, 1)
}

// testSignedExpiry reads the list of expiries on both sides of 0, where the engine keeps different kinds of times. The
// types of the index are internal, so their values come from the methods.
func testSignedExpiry(t *testing.T, b *state.Block) { //nolint:thelper // it is the body of a test
	const actorType = "dapr.internal.default.signed.workflow"
	ctx := t.Context()
	index, err := b.InstanceIndex(ctx, actorType)
	require.NoError(t, err)
	for _, expires := range []int64{math.MinInt64, math.MinInt64 + second(1).UnixNano(), -1, 0, 1, math.MaxInt64} {
		o := state.Operation{Type: "upsert", SaveRequest: state.SaveRequest{Key: "metadata", Value: []byte("\xd0\x3e\x01")}, NewETag: new(string)}
		o.Concurrency = contrib.FirstWrite
		o.Metadata = map[string]string{"daprIndexEntry": fmt.Sprint("0 0 0 false ", expires, " 0 false")}
		require.NoError(t, b.TransactActorKeys(ctx, actorType, fmt.Sprint(expires), []state.Operation{o}))
	}
	read := func(from, to int64) (orders []int64) {
		r := zeroRange(index.Read)
		r.List = 2 // Expiring
		r.From.Order = from
		r.To = to
		hits, err := index.Read(ctx, r, 10)
		require.NoError(t, err)
		for _, hit := range hits {
			require.Equal(t, fmt.Sprint(hit.Order), hit.ID)
			orders = append(orders, hit.Order)
		}
		return orders
	}
	timer := math.MinInt64 + second(1).UnixNano()
	require.Equal(t, []int64{math.MinInt64, timer, -1, 1, math.MaxInt64}, read(math.MinInt64, math.MaxInt64))
	require.Equal(t, []int64{math.MinInt64, timer, -1}, read(math.MinInt64, 0))
	require.Equal(t, []int64{timer}, read(timer, timer))
	require.Equal(t, []int64{1, math.MaxInt64}, read(0, math.MaxInt64))
}

func zeroRange[Context, Range, Hits any](func(Context, Range, int) (Hits, error)) (r Range) { return r }

// postgresDatabase is a database of its own on a server, with the steps of the tests of PostgreSQL's tools.
type postgresDatabase struct {
	t   *testing.T
	url string
	db  *sql.DB
}

func connectPostgres(t *testing.T, url string) postgresDatabase {
	t.Helper()
	db, err := sql.Open("pgx", url)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return postgresDatabase{t, url, db}
}

func (d postgresDatabase) createDatabase(t *testing.T, name string) postgresDatabase {
	t.Helper()
	d.execute("CREATE DATABASE " + name)
	return connectPostgres(t, strings.Replace(d.url, "/postgres?", "/"+name+"?", 1))
}

func (d postgresDatabase) execute(statements string) {
	_, err := d.db.ExecContext(d.t.Context(), statements)
	require.NoError(d.t, err)
}

func (d postgresDatabase) number(query string) (n int) {
	require.NoError(d.t, d.db.QueryRowContext(d.t.Context(), query).Scan(&n))
	return n
}

func (d postgresDatabase) open(table string) *state.Block {
	return open(d.t, spec("state.postgresql", "v1", map[string]string{"connectionString": d.url, "tableName": table, "actorStateStore": "true"}))
}

// fill creates the state's table, with the index and running instances.
func (d postgresDatabase) fill() (*state.Block, *record.Store) {
	b := d.open("state")
	records := record.New(b, workflowType, record.Options{})
	createBusy(d.t, records, beyondSample)
	requireRightIndex(d.t, b, workflowType, false, beyondSample, 0)
	return b, records
}

func (d postgresDatabase) dump(options ...string) (file string) {
	file = filepath.Join(d.t.TempDir(), "dump")
	output, err := exec.Command(servers.PostgresProgram(d.t, "pg_dump"), append(options, "-Fc", "-f", file, d.url)...).CombinedOutput()
	require.NoError(d.t, err, "%s", output)
	return file
}

// restore returns the errors that pg_restore has reported.
func (d postgresDatabase) restore(file string, options ...string) string {
	output, err := exec.Command(servers.PostgresProgram(d.t, "pg_restore"), append(options, "-d", d.url, file)...).CombinedOutput()
	require.Equal(d.t, err == nil, len(output) == 0, "%v: %s", err, output)
	return string(output)
}

// requireClosedToGuests attaches the functions to a table of a user without rights, which must not change the index.
func (d postgresDatabase) requireClosedToGuests() {
	const size = "SELECT (SELECT count(*) FROM state_workflows_v1) + (SELECT count(*) FROM state_workflows_v1_changes)"
	before := d.number(size)
	d.execute(`GRANT EXECUTE ON FUNCTION state_workflows_v1_follow, state_workflows_v1_count TO guest; SET LOCAL ROLE guest;
		CREATE TEMP TABLE own ON COMMIT DROP AS SELECT 1 AS app, 1 AS name, 1 AS status, 1 AS place;
		CREATE TRIGGER follow AFTER TRUNCATE ON own EXECUTE PROCEDURE state_workflows_v1_follow();
		CREATE TRIGGER count AFTER DELETE ON own FOR EACH ROW EXECUTE PROCEDURE state_workflows_v1_count();
		DELETE FROM own; TRUNCATE own`)
	require.Equal(d.t, before, d.number(size))
}

func TestIndexSurvivesToolsOfPostgreSQL(t *testing.T) {
	t.Parallel()
	servers.PostgresProgram(t, "pg_restore")
	server := connectPostgres(t, servers.Postgres(t))
	server.execute("CREATE ROLE guest")
	const all, public = beyondSample, "SELECT count(*) FROM pg_proc WHERE proname LIKE 'state_workflows%' AND has_function_privilege('public', oid, 'EXECUTE')"

	t.Run("rows without triggers", func(t *testing.T) {
		d := server.createDatabase(t, "untriggered")
		b, records := d.fill()
		backup := d.dump()
		d.execute("TRUNCATE state")
		require.Empty(t, d.restore(backup, "--data-only", "--disable-triggers", "-t", "state"))
		requireRightIndex(t, b, workflowType, false, all, 0)

		fail(t, records, "0") // only the catalog shows this restore
		d.execute("SET LOCAL session_replication_role = replica; DELETE FROM state")
		require.Empty(t, d.restore(backup, "--data-only", "--disable-triggers", "-t", "state"))
		requireRightIndex(t, b, workflowType, false, all, 0)

		store := &countedReads{Block: b}
		createBusy(t, record.New(b, "dapr.internal.default.other.workflow", record.Options{}), 1)
		_, err := record.New(store, workflowType, record.Options{}).List(t.Context(), record.Query{Limit: 1})
		require.NoError(t, err)
		require.Less(t, store.reads.Load(), int32(all), "the next start reads only a sample")
	})
	t.Run("logical replication", func(t *testing.T) { // its worker writes in this role
		d := server.createDatabase(t, "subscriber")
		b, _ := d.fill()
		d.execute("SET LOCAL session_replication_role = replica; CREATE TABLE saved AS TABLE state; DELETE FROM state WHERE key LIKE '%||3_||%'")
		requireRightIndex(t, b, workflowType, false, all-10, 0)
		d.execute("SET LOCAL session_replication_role = replica; INSERT INTO state TABLE saved ON CONFLICT DO NOTHING")
		requireRightIndex(t, b, workflowType, false, all, 0)
	})
	t.Run("data with triggers", func(t *testing.T) { // the counts are restored, and the triggers count again
		d := server.createDatabase(t, "triggered")
		b, _ := d.fill()
		backup := d.dump()
		d.execute("TRUNCATE state; TRUNCATE state_workflows_v1_changes, state_workflows_v1_counts, dapr_metadata")
		d.restore(backup, "--data-only")
		requireRightIndex(t, b, workflowType, false, all, 0)
	})
	t.Run("a backlog of changes under a statement timeout", func(t *testing.T) {
		d := server.createDatabase(t, "backlog")
		b, _ := d.fill()
		d.execute(fmt.Sprintf(addBacklog, "state_workflows_v1") + `;
			CREATE FUNCTION timeout() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN IF count(*) > 10000 FROM gone THEN RAISE query_canceled; END IF; RETURN NULL; END';
			CREATE TRIGGER timeout AFTER DELETE ON state_workflows_v1_changes REFERENCING OLD TABLE AS gone EXECUTE FUNCTION timeout()`)
		requireRightIndex(t, b, workflowType, false, all, 0)
		require.Zero(t, d.number("SELECT count(*) FROM state_workflows_v1_changes"))
	})
	t.Run("only the table", func(t *testing.T) {
		d := server.createDatabase(t, "whole")
		d.fill()
		backup := d.dump("-t", "state")

		empty := server.createDatabase(t, "empty")
		require.Contains(t, empty.restore(backup), "errors ignored on restore: 4", "one for each trigger")
		requireRightIndex(t, empty.open("state"), workflowType, false, all, 0)

		prepared := server.createDatabase(t, "prepared")
		require.True(t, record.New(prepared.open("state"), workflowType, record.Options{}).Indexed())
		require.Empty(t, prepared.restore(backup, "--clean", "--single-transaction"))
		requireRightIndex(t, prepared.open("state"), workflowType, false, all, 0)
	})
	t.Run("no privileges", func(t *testing.T) {
		d := server.createDatabase(t, "private")
		d.fill()
		restored := server.createDatabase(t, "restored")
		require.Empty(t, restored.restore(d.dump(), "--no-owner", "--no-acl"))
		require.Equal(t, 2, restored.number(public))
		restored.requireClosedToGuests()
		requireRightIndex(t, restored.open("state"), workflowType, false, all, 0)
		require.Zero(t, restored.number(public))
	})
	t.Run("functions of de52dc09", func(t *testing.T) {
		d := server.createDatabase(t, "released")
		d.fill()
		d.execute(`DO $$ DECLARE f record; BEGIN FOR f IN SELECT oid FROM pg_proc WHERE proname LIKE 'state_workflows%' LOOP
			EXECUTE regexp_replace(pg_get_functiondef(f.oid), 'IF TG_RELID.*?END IF;\s+END IF; ', ''); END LOOP; END $$`)
		require.Zero(t, d.number("SELECT count(*) FROM pg_proc WHERE proname LIKE 'state_workflows%' AND prosrc LIKE '%TG_RELID%'"))
		const table = "SELECT 'state_workflows_v1'::regclass::oid::int"
		before := d.number(table)
		requireRightIndex(t, d.open("state"), workflowType, false, all, 0)
		require.Equal(t, before, d.number(table), "the index is updated in place")
		d.requireClosedToGuests()
	})
	t.Run("other names", func(t *testing.T) {
		d := server.createDatabase(t, "renamed")
		d.fill()
		d.execute(`ALTER TABLE state RENAME TO renamed; DROP TABLE state_workflows_v1;
			INSERT INTO renamed (key, value, isbinary) SELECT 'other' || key, value, isbinary FROM renamed`)
		for i, step := range []struct{ change, table string }{
			{"SELECT", "renamed"},
			{"CREATE SCHEMA moved; ALTER TABLE renamed SET SCHEMA moved", "moved.renamed"},
			{"ALTER SCHEMA moved RENAME TO again", "again.renamed"},
		} {
			d.execute(step.change)
			b := d.open(step.table)
			require.NoError(t, record.New(b, workflowType, record.Options{}).Commit(t.Context(), record.Blank(step.table), busy()))
			requireRightIndex(t, b, workflowType, false, all+i+1, 0)
			require.Equal(t, 5, d.number("SELECT count(*) FROM pg_trigger WHERE '"+step.table+"'::regclass IN (tgrelid, tgconstrrelid)"))
		}
	})
	t.Run("partitions", func(t *testing.T) {
		d := server.createDatabase(t, "partitioned")
		d.open("plain")
		d.execute(`CREATE TABLE state (LIKE plain INCLUDING DEFAULTS INCLUDING IDENTITY, PRIMARY KEY (key)) PARTITION BY HASH (key);
			CREATE TABLE part PARTITION OF state FOR VALUES WITH (MODULUS 1, REMAINDER 0)`)
		d.fill()
		d.execute("DELETE FROM state")
		require.Zero(t, d.number("SELECT count(*) FROM state_workflows_v1"))
	})
}

func TestRenamedTableOnSQLite(t *testing.T) {
	t.Parallel()
	file := unsyncedSQLite(t)
	openTable := func(table string) *state.Block {
		return open(t, spec("state.sqlite", "v1", map[string]string{"connectionString": file, "tableName": table, "metadataTableName": table + "_notes", "actorStateStore": "true"}))
	}
	createBusy(t, record.New(openTable("state"), workflowType, record.Options{}), 2)
	db, err := sql.Open("sqlite", file)
	require.NoError(t, err)
	defer db.Close()
	_, err = db.ExecContext(t.Context(), "ALTER TABLE state RENAME TO renamed; ALTER TABLE state_notes RENAME TO renamed_notes; DROP TABLE state_workflows_v1")
	require.NoError(t, err)
	b := openTable("renamed")
	require.NoError(t, record.New(b, workflowType, record.Options{}).Commit(t.Context(), record.Blank("new"), busy()))
	requireRightIndex(t, b, workflowType, false, 3, 0)

	_, err = db.ExecContext(t.Context(), "UPDATE renamed_workflows_v1_counts SET n = 2 * n")
	require.NoError(t, err)
	requireRightIndex(t, b, workflowType, true, 3, 0)
}
