package stores

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dapr/components-contrib/bindings"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

const (
	// callLimit is the default time limit of a call. Four such calls take the 20 seconds within which work must resume.
	callLimit = 5 * time.Second
	// poolSize is large enough that a pool must not find its useless connections one failure at a time.
	poolSize = 12
)

// writeOf is requestOf with callLimit, and with a write also for the bindings for SQL.
func writeOf(t *testing.T, s component.Spec) func() error {
	t.Helper()
	var request func(context.Context) error
	if s.Type == "bindings.postgresql" || s.Type == "bindings.mysql" {
		b := newSQLBinding(t, s)
		request = func(ctx context.Context) error {
			_, err := b.Invoke(ctx, &bindings.InvokeRequest{Operation: "exec", Metadata: map[string]string{"sql": "INSERT INTO visits VALUES (1)"}})
			return err
		}
	} else {
		request = requestOf(t, s)
	}
	return func() error {
		ctx, cancel := context.WithTimeout(t.Context(), callLimit)
		defer cancel()
		return request(ctx)
	}
}

// busyWriteOf is writeOf for a component whose pool is full of connections through the name.
func busyWriteOf(t *testing.T, n *serverName, s component.Spec) func() error {
	t.Helper()
	write := writeOf(t, s)
	eventually.NoError(t, eventually.Limit, write)
	n.slow.Store(true)
	defer n.slow.Store(false)
	var all sync.WaitGroup
	for range poolSize {
		all.Go(func() { _ = write() }) // they may wait for each other's locks
	}
	all.Wait()
	return write
}

// resumes checks that at most that many writes fail before a pool's worth succeeds in a row. It counts failures and not
// seconds, which depend on the machine.
func resumes(t *testing.T, write func() error, failures int) {
	t.Helper()
	start := time.Now()
	for inRow := 0; inRow < poolSize; inRow++ {
		if err := write(); err != nil {
			t.Logf("after %s: %v", time.Since(start).Round(time.Second), err)
			require.Positive(t, failures, "too many writes fail")
			failures--
			inRow = -1
			time.Sleep(time.Second) // a client may pause before it connects again
		}
	}
}

// meetHang makes the server behind a name hang. The name leads to a healthy one only after a write has failed.
func meetHang(t *testing.T, n *serverName, s component.Spec) {
	t.Helper()
	write := busyWriteOf(t, n, s)
	server := n.hang()
	require.Error(t, write())
	n.point(server)
	resumes(t, write, 3)
}

// together runs subtests that mostly wait. With t.Parallel, only a few would run at a time.
type together struct {
	t   *testing.T
	all sync.WaitGroup
}

func (g *together) run(name string, test func(*testing.T)) {
	g.all.Go(func() { g.t.Run(name, test) })
}

// failoverPostgres starts a server with the tables for all components. It returns its URL and a function that executes SQL.
func failoverPostgres(t *testing.T) (url string, exec func(string) error) {
	t.Helper()
	url = servers.PGVector(t)
	db, err := pgxpool.New(t.Context(), url+"&default_transaction_read_only=off")
	require.NoError(t, err)
	t.Cleanup(db.Close)
	exec = func(statement string) error {
		_, err := db.Exec(t.Context(), statement)
		return err
	}
	require.NoError(t, exec(settingsTable+"CREATE TABLE visits (n int);"+uniqueRowID))
	for _, s := range postgresWriters(url) {
		require.NoError(t, writeOf(t, s)())
	}
	return url, exec
}

func postgresWriters(url string) []component.Spec {
	settings := map[string]string{"connectionString": url, "maxConns": fmt.Sprint(poolSize), "cleanupInterval": "0"}
	return []component.Spec{
		spec("state.postgresql", "v1", settings), with(spec("state.postgresql", "v2", settings), "tablePrefix", "v2_"),
		with(spec("state.cockroachdb", "v1", settings), "tableName", "roach"), spec("bindings.postgresql", "v1", settings),
		spec("search.postgresql", "v1", settings), spec("vector.postgresql", "v1", settings),
	}
}

// demotePostgres makes all sessions of a server read-only, and leaves them open.
func demotePostgres(t *testing.T, url string, exec func(string) error) {
	t.Helper()
	write := writeOf(t, spec("bindings.postgresql", "v1", map[string]string{"connectionString": url}))
	require.NoError(t, exec("ALTER SYSTEM SET default_transaction_read_only = on"))
	require.NoError(t, exec("SELECT pg_reload_conf()"))
	eventually.True(t, func() bool { return write() != nil }, "the server is read-only")
}

// failoverMySQL starts a server with the tables for all components. It returns the data source name of a user for whom
// read_only applies, and the pool of root.
func failoverMySQL(t *testing.T) (string, *sql.DB) {
	t.Helper()
	root := servers.MySQL(t)
	db, err := sql.Open("mysql", root+"?multiStatements=true")
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	_, err = db.ExecContext(t.Context(), "CREATE DATABASE shop; CREATE TABLE shop.visits (n int); CREATE USER app@localhost; GRANT ALL ON shop.* TO app@localhost")
	require.NoError(t, err)
	source := strings.Replace(root, "root", "app", 1) + "shop"
	open(t, mysqlWriters(source)["connectionString"])
	return source, db
}

// mysqlWriters returns the components by the setting with their address.
func mysqlWriters(source string) map[string]component.Spec {
	return map[string]component.Spec{
		"connectionString": spec("state.mysql", "v1", map[string]string{"connectionString": source}),
		"url":              spec("bindings.mysql", "v1", map[string]string{"url": source, "maxIdleConns": fmt.Sprint(poolSize)}),
	}
}

func redisWriters(address string) (all []component.Spec) {
	for _, typ := range []string{"state.redis", "lock.redis", "bindings.redis"} {
		all = append(all, spec(typ, "v1", map[string]string{"redisHost": address}))
	}
	return append(all, with(all[0], "maxConnAge", "1h")) // with it, the store uses the pool
}

// demotion is a primary that becomes read-only and keeps its connections. Its name leads to the new one only later.
type demotion struct {
	writes map[string]func() error
	names  []*serverName
}

func (d *demotion) add(t *testing.T, s component.Spec, setting string) {
	t.Helper()
	n := newName(t, s.Metadata[setting])
	if d.writes == nil {
		d.writes = make(map[string]func() error)
	}
	d.writes[fmt.Sprint(s.Type, " ", len(d.names))] = busyWriteOf(t, n, n.in(s, setting))
	d.names = append(d.names, n)
}

// finish checks that writes fail with the server's own refusal, and resume when the name leads to the next primary.
func (d *demotion) finish(t *testing.T, refusal, next string) {
	t.Helper()
	for name, write := range d.writes {
		var err error
		eventually.True(t, func() bool { // PostgreSQL tells one session after the other
			err = write()
			return err != nil
		}, "%s is refused", name)
		require.ErrorContains(t, err, refusal, name)
	}
	for _, n := range d.names {
		n.point(next)
	}
	for name, write := range d.writes {
		t.Run(name, func(t *testing.T) { resumes(t, write, 1) })
	}
}

func TestDemotedPrimary(t *testing.T) {
	tier.Second(t, "starts two servers of each database")
	t.Parallel()
	g := together{t: t}
	defer g.all.Wait()
	g.run("PostgreSQL", func(t *testing.T) {
		t.Helper()
		old, exec := failoverPostgres(t)
		next, _ := failoverPostgres(t)
		var d demotion
		for _, s := range postgresWriters(old) {
			d.add(t, s, "connectionString")
		}
		both := strings.Replace(old, "/postgres?", ","+loopbackAddress.FindString(next)+"/postgres?", 1)
		withTwoHosts := writeOf(t, postgresWriters(both)[0])
		demotePostgres(t, old, exec)
		d.finish(t, "25006", next)
		resumes(t, withTwoHosts, 1)
	})
	g.run("MySQL", func(t *testing.T) {
		t.Helper()
		old, root := failoverMySQL(t)
		next, _ := failoverMySQL(t)
		var d demotion
		for setting, s := range mysqlWriters(old) {
			d.add(t, s, setting)
		}
		_, err := root.ExecContext(t.Context(), "SET GLOBAL read_only = 1")
		require.NoError(t, err)
		d.finish(t, "1290", next)
	})
	g.run("Redis", func(t *testing.T) {
		t.Helper()
		old, next := servers.Redis(t), servers.Redis(t)
		var d demotion
		for _, s := range redisWriters(old) {
			d.add(t, s, "redisHost")
		}
		require.Equal(t, "+OK", ask(t, old, "REPLICAOF "+strings.Replace(next, ":", " ", 1)))
		d.finish(t, "READONLY", next)
	})
	g.run("SQL Server", func(t *testing.T) {
		t.Helper()
		old := new(sqlServer)
		var d demotion
		for _, version := range []string{"v1", "v2"} {
			d.add(t, spec("state.sqlserver", version, map[string]string{
				"connectionString": "sqlserver://user:password@" + serveTCP(t, old.serve) + "?database=state&encrypt=disable", "cleanupInterval": "0",
			}), "connectionString")
		}
		old.readOnly.Store(true)
		d.finish(t, "mssql", serveTCP(t, new(sqlServer).serve))
	})
}

// TestHungServer has the drivers whose servers are cheap to start. Cassandra calls meetHang in its own test.
func TestHungServer(t *testing.T) {
	tier.Second(t, "waits for a server that hangs")
	t.Parallel()
	postgres, _ := failoverPostgres(t)
	mysql, _ := failoverMySQL(t)
	etcd := spec("state.etcd", "v2", map[string]string{"endpoints": servers.Etcd(t)})
	g := together{t: t}
	defer g.all.Wait()
	behindName := func(s component.Spec, setting string) {
		g.run(s.Type, func(t *testing.T) {
			t.Helper()
			n := newName(t, s.Metadata[setting])
			meetHang(t, n, n.in(s, setting))
		})
	}
	for _, s := range postgresWriters(postgres) {
		behindName(s, "connectionString")
	}
	for setting, s := range mysqlWriters(mysql) {
		behindName(s, setting)
	}
	for _, s := range redisWriters(servers.Redis(t)) {
		behindName(s, "redisHost")
	}
	behindName(spec("state.memcached", "v1", map[string]string{"hosts": servers.Memcached(t)}), "hosts")
	behindName(spec("state.sqlserver", "v2", map[string]string{
		"connectionString": "sqlserver://user:password@" + serveTCP(t, new(sqlServer).serve) + "?database=state&encrypt=disable", "cleanupInterval": "0",
	}), "connectionString")

	for setting, s := range map[string]component.Spec{"endpoints": etcd, "connectionString": postgresWriters(postgres)[0]} {
		g.run("the first of two hosts of "+s.Type, func(t *testing.T) {
			t.Helper()
			healthy := loopbackAddress.FindString(s.Metadata[setting])
			n := newName(t, healthy)
			s := with(s, setting, strings.Replace(s.Metadata[setting], healthy, n.address+","+healthy, 1))
			write := busyWriteOf(t, n, s)
			n.hang()
			resumes(t, write, 4)
			resumes(t, writeOf(t, s), 0) // a sidecar that starts now
		})
	}
}
