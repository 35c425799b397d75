package stores

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"

	contrib "github.com/dapr/components-contrib/state"
	libraryV1 "github.com/dapr/components-contrib/state/postgresql/v1"
	libraryV2 "github.com/dapr/components-contrib/state/postgresql/v2"
	"github.com/dapr/kit/logger"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// pgSchema is an empty schema on a shared server.
type pgSchema struct {
	t    *testing.T
	name string
	url  string // for components
	pool *pgxpool.Pool
}

func newPGSchema(t *testing.T, server string) pgSchema {
	t.Helper()
	name := regexp.MustCompile(`\W`).ReplaceAllString(strings.ToLower(t.Name()), "_")
	name = "s" + name[max(0, len(name)-60):]
	pool, err := pgxpool.New(t.Context(), server+"&search_path="+name)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	s := pgSchema{t, name, server + "&search_path=" + name + "&application_name=" + name, pool}
	s.exec("CREATE SCHEMA " + name)
	return s
}

func (s pgSchema) exec(sql string) {
	s.t.Helper()
	_, err := s.pool.Exec(s.t.Context(), sql)
	require.NoError(s.t, err)
}

func (s pgSchema) value(sql string) (text string) {
	s.t.Helper()
	require.NoError(s.t, s.pool.QueryRow(s.t.Context(), "SELECT ("+sql+")::text").Scan(&text))
	return text
}

func (s pgSchema) awaitLockWait() {
	s.t.Helper()
	eventually.True(s.t, func() bool {
		return s.value("SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND application_name = '"+s.name+"'") == "1"
	}, "the store waits for a lock")
}

var loopbackAddress = regexp.MustCompile(`127\.0\.0\.1:\d+`)

// throughCable returns a cable to the server of a connection string, and the string that uses it.
func throughCable(t *testing.T, connection string) (*servers.Cable, string) {
	t.Helper()
	cable := servers.NewCable(t, loopbackAddress.FindString(connection))
	return cable, loopbackAddress.ReplaceAllString(connection, cable.Address)
}

// pgVersion is a version of state.postgresql.
type pgVersion struct {
	version, tableSetting string
	library               func(logger.Logger) contrib.Store
	expires               string // the column
}

func (v pgVersion) spec(url string) component.Spec {
	return spec("state.postgresql", v.version, map[string]string{"connectionString": url})
}

func TestPostgreSQL(t *testing.T) {
	t.Parallel()
	server := servers.Postgres(t)
	for _, v := range []pgVersion{
		{"v1", "tableName", libraryV1.NewPostgreSQLStateStore, "expiredate"},
		{"v2", "tablePrefix", libraryV2.NewPostgreSQLStateStore, "expires_at"},
	} {
		t.Run(v.version, func(t *testing.T) {
			t.Parallel()
			s := v.spec(newPGSchema(t, server).url)
			statetest.Run(t, s)
			statetest.RunDurable(t, s)
			runWorkflows(t, s)
			for name, test := range map[string]func(*testing.T, pgSchema){
				"round trips": v.roundTrips, "refused entries": v.refusedEntries, "tables of ours": v.ownTables, "tables of Dapr": v.daprTables,
				"old tables": v.oldTables, "sidecars that start together": v.startTogether, "ended connections": v.endedConnections,
				"a user without rights": v.plainUser, "other defaults": v.otherDefaults, "order of locks": v.lockOrder,
				"shared round trips": v.sharedRoundTrips, "own results": v.ownResults,
				"cleanup in steps": v.cleanupInSteps, "long rewrite": v.longRewrite,
			} {
				t.Run(name, func(t *testing.T) { test(t, newPGSchema(t, server)) })
			}
		})
	}
	t.Run("queries", func(t *testing.T) {
		t.Parallel()
		statetest.RunQueries(t, pgVersion{version: "v1"}.spec(newPGSchema(t, server).url))
	})
	t.Run("connection limit", func(t *testing.T) { testPGConnectionLimit(t, server) })
	t.Run("an index for the queries of Dapr", func(t *testing.T) { testPGQueryIndex(t, newPGSchema(t, server)) })
	t.Run("a table of the other version", func(t *testing.T) {
		url := newPGSchema(t, server).url
		open(t, pgVersion{version: "v1"}.spec(url))
		_, err := openSQLComponent(t, pgVersion{version: "v2"}.spec(url))
		require.ErrorContains(t, err, "of another version of the component, or no state store: change tablePrefix")
	})
}

func testPGQueryIndex(t *testing.T, db pgSchema) {
	t.Helper()
	t.Run("query", func(t *testing.T) { // a connection reports its statistics when it ends
		c := newClient(t, pgVersion{version: "v1"}.spec(db.url))
		db.exec(`INSERT INTO state (key, value, isbinary) SELECT 'app||' || n, jsonb_build_object('owner', jsonb_build_object('id', n::text)), false
			FROM generate_series(1, 2000) n;
			INSERT INTO state (key, value, isbinary) VALUES ('app||number', '{"owner": {"id": 7}}', false);
			CREATE INDEX by_owner ON state ((value->'owner'->>'id')); ANALYZE state`)
		results, _ := c.query(`{"filter":{"EQ":{"owner.id":"7"}}}`)
		require.Equal(t, []string{`7={"owner": {"id": "7"}}`}, results)
	})
	eventually.True(t, func() bool { return db.value("pg_stat_get_numscans('by_owner'::regclass) > 0") == "true" }, "the query has used the index")
}

// A transaction that waits for its first key holds no later one, so the other writer can take that without a deadlock.
func (v pgVersion) lockOrder(t *testing.T, db pgSchema) {
	c := newClient(t, v.spec(db.url))
	require.NoError(t, c.save(jsonValue("a", "0"), jsonValue("b", "0")))
	other, err := db.pool.Begin(t.Context())
	require.NoError(t, err)
	defer other.Rollback(context.WithoutCancel(t.Context()))
	_, err = other.Exec(t.Context(), "SELECT FROM state WHERE key = 'app||a' FOR UPDATE")
	require.NoError(t, err)

	done := make(chan error, 1)
	go func() {
		done <- c.transact(upsertOf(jsonValue("b", "1"), state.Condition{}), deleteOf("a", state.Condition{}), upsertOf(jsonValue("a", "1"), state.Condition{}))
	}()
	db.awaitLockWait()
	_, err = other.Exec(t.Context(), "SELECT FROM state WHERE key = 'app||b' FOR UPDATE NOWAIT")
	require.NoError(t, err)
	require.NoError(t, other.Commit(t.Context()))
	require.NoError(t, <-done)
	c.want("a", "1")
	c.want("b", "1")
}

func (v pgVersion) roundTrips(t *testing.T, db pgSchema) {
	cable, url := throughCable(t, db.url)
	statetest.RunBatches(t, v.spec(url), cable.RoundTrips, 30)
	wantShortTransaction(t, newClient(t, v.spec(url)), cable)
}

// wantShortTransaction checks that the round trips of a transaction do not grow with its operations.
func wantShortTransaction(t *testing.T, c client, cable *servers.Cable) {
	t.Helper()
	require.NoError(t, c.save(jsonValue("changed", "0")))
	operations := []state.Operation{upsertOf(jsonValue("changed", "1"), state.Condition{ETag: c.get("changed").ETag}), deleteOf("none", state.Condition{})}
	for i := range 200 {
		operations = append(operations, upsertOf(jsonValue(fmt.Sprint("new", i), "1"), state.Condition{Concurrency: "first-write"}))
	}
	require.Less(t, cable.RoundTrips(func() { require.NoError(t, c.transact(operations...)) }), 30)
	c.want("changed", "1")
	c.want("new199", "1")

	connections := cable.Connections()
	require.ErrorContains(t, c.transact(operations...), "etag mismatch")
	c.want("changed", "1")
	require.GreaterOrEqual(t, cable.Connections(), connections, "a conflict costs no connection")
}

func (v pgVersion) refusedEntries(t *testing.T, db pgSchema) {
	c := newClient(t, v.spec(db.url))
	db.exec("ALTER TABLE state ADD CONSTRAINT no_sevens CHECK (key NOT LIKE '%7')")
	wantOthersSaved(t, c)

	// This error comes at the commit, after the statement has succeeded.
	db.exec("TRUNCATE state; ALTER TABLE state ADD CONSTRAINT different UNIQUE (value) DEFERRABLE INITIALLY DEFERRED")
	require.NoError(t, c.save(jsonValue("a", "1")))
	require.ErrorContains(t, c.save(jsonValue("b", "1")), "different")
	require.ErrorContains(t, c.save(jsonValue("b", "1"), jsonValue("c", "2")), "different")
	c.want("b", "")
	c.want("c", "2")
}

// wantOthersSaved saves in bulk into a table whose constraint no_sevens refuses the keys that end in 7.
func wantOthersSaved(t *testing.T, c client) {
	t.Helper()
	var saves []state.SaveRequest
	for i := range 20 {
		saves = append(saves, jsonValue(strconv.Itoa(i), "1"))
	}
	require.ErrorContains(t, c.save(saves...), "no_sevens")
	for _, r := range saves {
		require.Equal(t, strings.HasSuffix(r.Key, "7"), c.get(r.Key).Data == nil, r.Key)
	}
}

func (v pgVersion) ownTables(t *testing.T, db pgSchema) {
	ours := newClient(t, v.spec(db.url))
	shareValues(t, ours, openLibrary(t, v.library, v.spec(db.url)))
	require.Equal(t, "1", db.value("SELECT count(*) FROM pg_indexes WHERE schemaname = current_schema AND indexdef LIKE '%(row_id)'"))
}

func (v pgVersion) daprTables(t *testing.T, db pgSchema) {
	dapr := openLibrary(t, v.library, v.spec(db.url))
	shareValues(t, newClient(t, v.spec(db.url)), dapr)

	second := with(v.spec(db.url), v.tableSetting, "second")
	shareValues(t, newClient(t, second), openLibrary(t, v.library, second))
}

func (v pgVersion) oldTables(t *testing.T, db pgSchema) {
	require.NoError(t, openLibrary(t, v.library, v.spec(db.url)).Set(t.Context(), &contrib.SetRequest{Key: "app||old", Value: 1}))
	db.exec("ALTER TABLE state DROP row_id, DROP " + v.expires + "; UPDATE dapr_metadata SET value = '1' WHERE key LIKE 'migrations%'")
	c := newClient(t, v.spec(db.url))
	shareValues(t, c, openLibrary(t, v.library, v.spec(db.url)))
	page, err := c.Keys(t.Context(), "statestore", state.KeysRequest{Limit: 10})
	require.NoError(t, err)
	require.Equal(t, []string{"old", "shared"}, page.Keys)
}

func (v pgVersion) startTogether(t *testing.T, db pgSchema) {
	var sidecars sync.WaitGroup
	for i := range 6 {
		sidecars.Go(func() {
			t.Run(strconv.Itoa(i), func(t *testing.T) {
				require.NoError(t, newClient(t, with(v.spec(db.url), v.tableSetting, fmt.Sprint("t", i%2))).save(jsonValue("k", "1")))
			})
		})
	}
	sidecars.Wait()
}

func (v pgVersion) endedConnections(t *testing.T, db pgSchema) {
	c := newClient(t, v.spec(db.url+"&pool_min_conns=3"))
	ofStore := " FROM pg_stat_activity WHERE application_name = '" + db.name + "'"
	eventually.True(t, func() bool { return db.value("SELECT count(*) >= 3"+ofStore+" AND state = 'idle'") == "true" }, "the store connects")
	require.NoError(t, c.save(jsonValue("k", "0")))
	db.exec("SELECT pg_terminate_backend(pid, 60000)" + ofStore) // it waits for their end
	for range 3 {
		require.NoError(t, c.save(jsonValue("k", "1")))
	}
}

func (v pgVersion) plainUser(t *testing.T, db pgSchema) {
	open(t, v.spec(db.url))
	db.exec(fmt.Sprintf("CREATE USER %[1]s; GRANT USAGE ON SCHEMA %[1]s TO %[1]s; GRANT SELECT, INSERT, UPDATE, DELETE ON state, dapr_metadata TO %[1]s", db.name))
	c := newClient(t, with(v.spec(db.url), "user", db.name))
	require.NoError(t, c.save(jsonValue("k", "1")))
	c.want("k", "1")
}

// With this isolation, the server aborts a transaction whose row another one has changed.
func (v pgVersion) otherDefaults(t *testing.T, db pgSchema) {
	c := newClient(t, v.spec(db.url+"&default_transaction_isolation=serializable&DateStyle=German&TimeZone=Asia/Tokyo"))
	require.NoError(t, c.save(jsonValue("k", "0")))
	other, err := db.pool.Begin(t.Context())
	require.NoError(t, err)
	defer other.Rollback(context.WithoutCancel(t.Context()))
	_, err = other.Exec(t.Context(), "UPDATE state SET value = value")
	require.NoError(t, err)

	saved := make(chan error)
	go func() {
		r := jsonValue("k", "1")
		r.Metadata = map[string]string{"ttlInSeconds": "2147483647"}
		saved <- c.save(r)
	}()
	db.awaitLockWait()
	require.NoError(t, other.Commit(t.Context()))
	require.NoError(t, <-saved)
	c.want("k", "1")
	require.Equal(t, db.value(`SELECT to_char(`+v.expires+` AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS"Z"') FROM state`), c.get("k").Metadata["ttlExpireTime"])
}
