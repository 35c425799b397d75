package stores

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/components-contrib/bindings"
	contribconfiguration "github.com/dapr/components-contrib/configuration"
	contribmetadata "github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/state"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binding"
	"github.com/hyperdapr/dapr/pkg/blocks/configuration"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// sqlComponent is a driver without its building block, which would add a time limit and hide secrets.
type sqlComponent struct {
	driver io.Closer
	read   func(context.Context) error // from the table state
}

func openSQLComponent(t *testing.T, s component.Spec) (c sqlComponent, err error) {
	t.Helper()
	log, base := slog.New(slog.DiscardHandler), contribmetadata.Base{Properties: s.Metadata}
	switch kind, _, _ := strings.Cut(s.Type, "."); kind {
	case "state":
		driver, failure := state.Drivers.New(s, log)
		require.NoError(t, failure)
		c = sqlComponent{driver, func(ctx context.Context) error {
			_, err := driver.Get(ctx, &contrib.GetRequest{Key: "k"})
			return err
		}}
		err = driver.Init(t.Context(), contrib.Metadata{Base: base})
	case "configuration":
		driver, failure := configuration.Drivers.New(s, log)
		require.NoError(t, failure)
		c = sqlComponent{driver, func(ctx context.Context) error {
			_, err := driver.Get(ctx, &contribconfiguration.GetRequest{Keys: []string{"k"}})
			return err
		}}
		err = driver.Init(t.Context(), contribconfiguration.Metadata{Base: base})
	default:
		driver, failure := binding.Drivers.New(s, log)
		require.NoError(t, failure)
		output := driver.(bindings.OutputBinding)
		c = sqlComponent{output, func(ctx context.Context) error {
			_, err := output.Invoke(ctx, &bindings.InvokeRequest{Operation: "query", Metadata: map[string]string{"sql": "SELECT * FROM state"}})
			return err
		}}
		err = output.Init(t.Context(), bindings.Metadata{Base: base})
	}
	t.Cleanup(func() { require.NoError(t, c.driver.Close()) })
	return c, err
}

func mustOpenSQL(t *testing.T, s component.Spec) sqlComponent {
	t.Helper()
	c, err := openSQLComponent(t, s)
	require.NoError(t, err)
	return c
}

// readTogether reads several times at once, through a slow cable.
func (c sqlComponent) readTogether(t *testing.T, cable *servers.Cable) {
	t.Helper()
	cable.SetDelay(10 * time.Millisecond)
	var readers sync.WaitGroup
	for range 6 {
		readers.Go(func() { assert.NoError(t, c.read(t.Context())) })
	}
	readers.Wait()
}

// wantOwnTimeout checks that the component gives up on a locked table before its default of 20 seconds.
func wantOwnTimeout(t *testing.T, s component.Spec, lock func()) {
	t.Helper()
	var c sqlComponent
	eventually.NoError(t, time.Minute, func() (err error) { // the limit is also that of connecting
		c, err = openSQLComponent(t, s)
		return err
	})
	lock()
	ctx, cancel := context.WithTimeout(t.Context(), 19*time.Second)
	defer cancel()
	require.ErrorIs(t, c.read(ctx), context.DeadlineExceeded)
	require.NoError(t, ctx.Err())
}

// Settings of state.postgres* and state.cockroachdb and configuration.postgres* and bindings.postgres*: maxConns, connectionMaxIdleTime, queryExecMode, timeout.
// Settings of state.postgres* and state.cockroachdb: tableName, metadataTableName, cleanupInterval.
// Settings of state.postgres*: tablePrefix.
// Settings of configuration.postgres*: table, notifyChannel, connMaxIdleTime.
func TestPostgreSQLSettings(t *testing.T) {
	t.Parallel()
	server := servers.Postgres(t)
	for _, s := range pgComponents(map[string]string{}) {
		t.Run(s.Type+" "+s.Version, func(t *testing.T) {
			db := newPGSchema(t, server)
			db.exec(uniqueRowID)
			s := with(s, "connectionString", db.url)
			if strings.HasPrefix(s.Type, "state.") {
				testPGTables(t, s, db)
			} else {
				db.exec("CREATE TABLE state (key text, value text, version text, metadata json)")
			}
			testPGConnections(t, s, db)
			testPGExecModes(t, s, db)
			testPGLostStatements(t, s, db)
			wantOwnTimeout(t, with(s, "timeout", "300ms"), func() {
				other, err := db.pool.Begin(t.Context())
				require.NoError(t, err)
				t.Cleanup(func() { other.Rollback(context.WithoutCancel(t.Context())) })
				_, err = other.Exec(t.Context(), "LOCK state")
				require.NoError(t, err)
			})
		})
	}
	t.Run("binding", func(t *testing.T) { testPostgreSQLBinding(t, newPGSchema(t, server)) })
	t.Run("configuration", func(t *testing.T) { testPGConfiguration(t, newPGSchema(t, server)) })
}

func testPGConnections(t *testing.T, s component.Spec, db pgSchema) {
	t.Helper()
	cable, url := throughCable(t, db.url)
	mustOpenSQL(t, with(with(s, "connectionString", url), "maxConns", "1")).readTogether(t, cable)
	require.Equal(t, 1, cable.Connections())
	require.NoError(t, mustOpenSQL(t, with(s, "maxConns", "99999999999")).read(t.Context()))

	names := []string{"connectionMaxIdleTime"}
	if s.Type == "configuration.postgresql" {
		names = append(names, "connMaxIdleTime")
	}
	for _, name := range names {
		cable, url := throughCable(t, db.url+"&pool_health_check_period=20ms")
		mustOpenSQL(t, with(with(s, "connectionString", url), name, "10ms"))
		eventually.True(t, func() bool { return cable.Connections() == 0 }, "%s closes the connection", name)
	}
}

// sqlSniffer is an io.Writer that looks at the bytes.
type sqlSniffer func([]byte)

func (f sqlSniffer) Write(p []byte) (int, error) {
	f(p)
	return len(p), nil
}

// Poolers such as PgBouncer need a mode that leaves no named statements on the connection.
func testPGExecModes(t *testing.T, s component.Spec, db pgSchema) {
	t.Helper()
	for _, mode := range []string{"cache_statement", "cache_describe", "describe_exec", "exec", "simple_protocol"} {
		var named atomic.Bool
		address := servers.Relay(t, loopbackAddress.FindString(db.url), func(client, server net.Conn) {
			sniffer := sqlSniffer(func(p []byte) { named.CompareAndSwap(false, strings.Contains(string(p), "stmtcache_")) })
			go func() { io.Copy(server, io.TeeReader(client, sniffer)); server.Close() }()
			go func() { io.Copy(client, server); client.Close() }()
		})
		s := with(with(s, "connectionString", loopbackAddress.ReplaceAllString(db.url, address)), "queryExecMode", mode)
		t.Run(mode, func(t *testing.T) {
			require.NoError(t, mustOpenSQL(t, s).read(t.Context()))
			if strings.HasPrefix(s.Type, "state.") {
				useEachStatement(t, newClient(t, with(s, "keyPrefix", mode)), s.Version == "v1")
			}
			require.Equal(t, mode == "cache_statement", named.Load())
		})
	}
	_, err := openSQLComponent(t, with(s, "queryExecMode", "fast"))
	require.ErrorContains(t, err, "queryExecMode")
}

// A relay renames the prepared statements, so that the server misses them or has them twice, as behind a pooler.
func testPGLostStatements(t *testing.T, s component.Spec, db pgSchema) {
	t.Helper()
	statement := regexp.MustCompile(`stmtcache_[0-9a-f]{48}`)
	fails := func(code string, number func() int32) {
		address := servers.Relay(t, loopbackAddress.FindString(db.url), func(client, server net.Conn) {
			renamer := sqlSniffer(func(p []byte) {
				server.Write(statement.ReplaceAllFunc(p, func([]byte) []byte { return fmt.Appendf(nil, "stmtcache_%048x", number()) }))
			})
			go func() { io.Copy(renamer, client); server.Close() }()
			go func() { io.Copy(client, server); client.Close() }()
		})
		c, err := openSQLComponent(t, with(with(s, "connectionString", loopbackAddress.ReplaceAllString(db.url, address)), "maxConns", "1"))
		if err == nil {
			err = c.read(t.Context())
		}
		if store, ok := c.driver.(contrib.Store); ok && err == nil {
			err = store.Delete(t.Context(), &contrib.DeleteRequest{Key: "k"})
		}
		require.ErrorContains(t, err, "SQLSTATE "+code)
		require.ErrorContains(t, err, "set queryExecMode")
	}
	var renamed atomic.Int32
	fails("26000", func() int32 { return renamed.Add(1) })
	if strings.HasPrefix(s.Type, "state.") { // the others prepare only one statement here
		fails("42P05", func() int32 { return 0 })
	}
}

func useEachStatement(t *testing.T, c client, queries bool) {
	t.Helper()
	const text = `"it's \\ $1 ?"`
	lasting := state.Condition{Concurrency: "first-write", Metadata: map[string]string{"ttlInSeconds": "3600"}}
	require.NoError(t, c.save(jsonValue("a_%", "1"), bytesValue("b", "\x00\xff"), bytesValue("empty", "")))
	operations := []state.Operation{
		upsertOf(jsonValue("a_%", text), state.Condition{ETag: c.get("a_%").ETag}),
		upsertOf(jsonValue("c", `{"n":10}`), lasting), deleteOf("empty", state.Condition{ETag: c.get("empty").ETag}),
	}
	require.NoError(t, c.transact(operations...))
	require.ErrorContains(t, c.transact(operations...), "etag mismatch")
	c.want("a_%", text)
	c.want("b", "\x00\xff")
	expires, err := time.Parse(time.RFC3339, c.get("c").Metadata["ttlExpireTime"])
	require.NoError(t, err)
	require.WithinDuration(t, time.Now().Add(time.Hour), expires, 10*time.Minute)
	page, err := c.Keys(t.Context(), "statestore", state.KeysRequest{Prefix: "a_%", Limit: 10})
	require.NoError(t, err)
	require.Equal(t, []string{"a_%"}, page.Keys)
	if queries {
		results, _ := c.query(`{"filter":{"GT":{"n":9}},"sort":[{"key":"n"}],"page":{"limit":1}}`)
		require.Equal(t, []string{`c={"n": 10}`}, results)
	}
}

// Several stores share a database and its table of notes. Each has a table, and cleans it.
func testPGTables(t *testing.T, s component.Spec, db pgSchema) {
	t.Helper()
	setting, expires := "tableName", "expiredate"
	tables := map[string]string{"Order": `"order"`, db.name + `."My carts"`: `"My carts"`, "kept": "kept"}
	if s.Version == "v2" {
		setting, expires = "tablePrefix", "expires_at"
		tables = map[string]string{"Order_": "order_state", db.name + ".carts_": "carts_state", "kept": "keptstate"}
	}
	t.Run("tables", func(t *testing.T) {
		for name, table := range tables {
			interval := "200ms"
			if name == "kept" {
				interval = "0"
			}
			c := newClient(t, with(with(with(s, setting, name), "metadataTableName", "notes"), "cleanupInterval", interval))
			require.NoError(t, c.save(jsonValue("expired", "1"), jsonValue("stays", "1")))
			db.exec("UPDATE " + table + " SET " + expires + " = now() WHERE key = 'app||expired'")
		}
		for name, table := range tables {
			if name != "kept" {
				eventually.True(t, func() bool { return db.value("SELECT string_agg(key, ',') FROM "+table) == "app||stays" }, "%s is cleaned", table)
			}
		}
		require.Equal(t, "2", db.value("SELECT count(*) FROM "+tables["kept"]))
		require.Equal(t, "2", db.value("SELECT count(*) FROM notes WHERE key LIKE 'last-cleanup%'"))
	})
}

func testPGConfiguration(t *testing.T, db pgSchema) {
	t.Helper()
	db.exec(`CREATE TABLE items (id serial, metadata jsonb, key text, value jsonb, version bigint);
		INSERT INTO items (key, value, version, metadata) VALUES ('limits-eu', '{"id": 6988349663661260801}', 10, '{"n": 6988349663661260801, "s": "a", "o": [true]}'),
			('limits-eu', '1', 9, NULL), ('empty', NULL, NULL, NULL)`)
	cable, url := throughCable(t, db.url)
	s := spec("configuration.postgresql", "v1", map[string]string{"connectionString": url, "table": db.name + ".items", "notifyChannel": "Changes", "maxConns": "1"})
	driver := mustOpenSQL(t, s).driver.(configuration.Driver)
	got, err := driver.Get(t.Context(), &contribconfiguration.GetRequest{Keys: []string{"limits-eu", "empty", "none"}, Metadata: map[string]string{"any": "value"}})
	require.NoError(t, err)
	require.Equal(t, configuration.Items{
		"limits-eu": {Value: `{"id": 6988349663661260801}`, Version: "10", Metadata: map[string]string{"n": "6988349663661260801", "s": "a", "o": "[true]"}},
		"empty":     {},
	}, got.Items)

	const subscriptions = 20
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var watching, changed atomic.Int32
	var watchers sync.WaitGroup
	for range subscriptions {
		watchers.Go(func() {
			err := driver.Watch(ctx, &contribconfiguration.SubscribeRequest{}, func() { watching.Add(1) }, func(configuration.Items) { changed.Add(1) })
			assert.ErrorIs(t, err, context.Canceled)
		})
	}
	eventually.True(t, func() bool { return watching.Load() == subscriptions }, "all subscriptions start")
	db.exec(`SELECT pg_notify('Changes', '{"data":{"key":"empty"}}')`)
	eventually.True(t, func() bool { return changed.Load() == subscriptions }, "all subscriptions get the change")
	require.Equal(t, 2, cable.Connections(), "one reads, and one listens")
	cancel()
	watchers.Wait()
	eventually.True(t, func() bool { return cable.Connections() == 1 }, "the last subscription closes the connection")

	db.exec(`UPDATE items SET metadata = '[]'`)
	_, err = driver.Get(t.Context(), &contribconfiguration.GetRequest{})
	require.ErrorContains(t, err, "must be a JSON object")
	_, err = openSQLComponent(t, with(s, "table", "none"))
	require.ErrorContains(t, err, `"none" does not exist`)
}
