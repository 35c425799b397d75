package stores

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binding"
	"github.com/hyperdapr/dapr/pkg/blocks/configuration"
	"github.com/hyperdapr/dapr/pkg/blocks/lock"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/client/redisclient"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// The servers of these tests allow fewConnections, and get burstCallers calls at once.
const fewConnections, burstCallers = 3, 16

// wantBurst checks that all requests of a burst succeed. The delay keeps the open connections busy.
func wantBurst(t *testing.T, cable *servers.Cable, request func(context.Context) error) {
	t.Helper()
	cable.SetDelay(5 * time.Millisecond)
	var callers sync.WaitGroup
	for range burstCallers {
		callers.Go(func() {
			assert.NoError(t, request(t.Context()))
			assert.NoError(t, request(t.Context()))
		})
	}
	callers.Wait()
}

// limitedRole returns a connection string for a new owner of the schema, who may open only few connections.
func (s pgSchema) limitedRole() string {
	s.t.Helper()
	s.exec(fmt.Sprintf("CREATE USER %[1]s CONNECTION LIMIT %[2]d; ALTER SCHEMA %[1]s OWNER TO %[1]s; GRANT pg_read_all_data TO %[1]s", s.name, fewConnections))
	return strings.Replace(s.url, "postgres@", s.name+"@", 1)
}

func largePool(typ, url string) component.Spec {
	return spec(typ, "v1", map[string]string{"connectionString": url, "maxConns": fmt.Sprint(burstCallers), "table": "settings"})
}

func testPGConnectionLimit(t *testing.T, server string) {
	t.Helper()
	for kind, tables := range map[string]string{"state": "", "configuration": settingsTable, "bindings": "CREATE TABLE state ()"} {
		t.Run(kind, func(t *testing.T) {
			db := newPGSchema(t, server)
			db.exec(tables)
			cable, url := throughCable(t, db.limitedRole())
			request := requestOf(t, largePool(kind+".postgresql", url))
			wantBurst(t, cable, request)
			if kind != "state" {
				return
			}
			db.exec("ALTER USER " + db.name + " CONNECTION LIMIT -1")
			eventually.True(t, func() bool {
				wantBurst(t, cable, request)
				return db.value(fmt.Sprintf("SELECT count(*) > %d FROM pg_stat_activity WHERE usename = '%s'", fewConnections, db.name)) == "true"
			}, "the pool grows again")
		})
	}
}

func TestConnectionLimitOfSearchAndVectors(t *testing.T) {
	t.Parallel()
	server := servers.PGVector(t)
	for _, tt := range []struct{ kind, path, settings, query string }{
		{"search", "/indexes/cars", "", `{"text": "red"}`},
		{"vector", "/collections/cars", `{"dimensions": 1}`, `{"vector": {"values": [1]}}`},
	} {
		t.Run(tt.kind, func(t *testing.T) {
			db := newPGSchema(t, server)
			if tt.kind == "vector" {
				db.exec("CREATE EXTENSION vector")
			}
			cable, url := throughCable(t, db.limitedRole())
			post := throughSidecar(t, largePool(tt.kind+".postgresql", url), tt.path, tt.settings)
			wantBurst(t, cable, func(context.Context) error { return errorOf(post("/query", `{"query": `+tt.query+`}`)) })
		})
	}
}

func TestConnectionLimitOfMySQL(t *testing.T) {
	t.Parallel()
	server := servers.MySQL(t)
	admin, err := sql.Open("mysql", server)
	require.NoError(t, err)
	defer admin.Close()
	as := func(user string) (*servers.Cable, string) {
		_, err := admin.ExecContext(t.Context(), fmt.Sprintf("GRANT ALL ON dapr_state_store.* TO %s@localhost IDENTIFIED BY 'x' WITH MAX_USER_CONNECTIONS %d", user, fewConnections))
		require.NoError(t, err)
		return throughCable(t, strings.Replace(server, "root@", user+":x@", 1))
	}

	cable, source := as("store")
	c := newClient(t, spec("state.mysql", "v1", map[string]string{"connectionString": source}))
	var keys atomic.Int32
	wantBurst(t, cable, func(ctx context.Context) error { // reads and transactions have different pools
		key := fmt.Sprint(keys.Add(1))
		if _, err := c.Get(ctx, "statestore", state.GetRequest{Key: key}); err != nil {
			return err
		}
		return c.transact(upsertOf(jsonValue(key, "1"), state.Condition{Concurrency: "first-write"}), deleteOf("none", state.Condition{}))
	})

	cable, source = as("binding")
	wantBurst(t, cable, requestOf(t, spec("bindings.mysql", "v1", map[string]string{"url": source + "dapr_state_store"})))
}

// All drivers for Redis send their commands in these ways.
func TestConnectionLimitOfRedis(t *testing.T) {
	t.Parallel()
	for name, increment := range map[string]func(context.Context, *redisclient.Client) error{
		"a command":      func(ctx context.Context, c *redisclient.Client) error { return c.Incr(ctx, "n").Err() },
		"a command once": func(ctx context.Context, c *redisclient.Client) error { return c.Once(ctx, "incr", "n").Err() },
		"a pipeline": func(ctx context.Context, c *redisclient.Client) error {
			pipeline := c.Pipeline()
			command := pipeline.Incr(ctx, "n")
			redisclient.Exec(ctx, pipeline)
			return command.Err()
		},
		"a connection of its own": func(ctx context.Context, c *redisclient.Client) error {
			primary, err := c.Primary(ctx, "n")
			if err != nil {
				return err
			}
			return c.WithConn(ctx, primary, func(ctx context.Context, conn *goredis.Conn) error { return conn.Incr(ctx, "n").Err() })
		},
	} {
		for _, setup := range []string{"defaults", "no retries", "TLS", "cluster"} {
			t.Run(name+", "+setup, func(t *testing.T) {
				t.Parallel()
				cable, settings := limitedRedis(t, setup)
				c, err := redisclient.ForStore(t.Context(), settings)
				require.NoError(t, err)
				defer c.Close()
				require.NoError(t, increment(t.Context(), c))
				require.Equal(t, 1000, c.MaxInFlight())

				increments := 1
				eventually.True(t, func() bool {
					wantBurst(t, cable, func(ctx context.Context) error { return increment(ctx, c) })
					increments += 2 * burstCallers
					return t.Failed() || c.MaxInFlight() < burstCallers
				}, "the client follows the server's limit")
				require.Equal(t, fmt.Sprint(increments), c.Get(t.Context(), "n").Val())
			})
		}
	}
}

// limitedRedis starts a server that allows fewConnections, and returns the settings for a larger pool.
func limitedRedis(t *testing.T, setup string) (*servers.Cable, map[string]string) {
	t.Helper()
	start := servers.Redis
	if setup == "cluster" {
		start = servers.RedisBehindProxy
	}
	server := start(t)
	admin := redisClient(t, server)
	if setup == "TLS" {
		server, _ = serveRedisTLS(t, server)
	}
	cable := servers.NewCable(t, server)
	settings := map[string]string{"redisHost": cable.Address, "redisDB": "1", "poolSize": "1000"}
	switch setup {
	case "no retries":
		settings["redisMaxRetries"] = "-1"
	case "TLS":
		settings["enableTLS"] = "true"
		settings["insecureSkipTLSVerify"] = "true"
	case "cluster":
		settings["redisType"] = "cluster"
		settings["redisMinRetryInterval"] = "1ms" // so that the client's own attempts do not outlast the burst
		host, port, _ := strings.Cut(cable.Address, ":")
		require.NoError(t, admin.Do(t.Context(), "config", "set", "cluster-announce-ip", host, "cluster-announce-port", port).Err())
	}
	require.NoError(t, admin.ConfigSet(t.Context(), "maxclients", fmt.Sprint(fewConnections+1)).Err())
	return cable, settings
}

// A proxy whose server is down closes each new connection, as a full server with TLS does.
func TestOutageOfRedisIsNoConnectionLimit(t *testing.T) {
	t.Parallel()
	_, settings := limitedRedis(t, "TLS")
	settings["redisMaxRetries"] = "-1"
	c, err := redisclient.ForStore(t.Context(), settings)
	require.NoError(t, err)
	defer c.Close()
	require.NoError(t, c.Ping(t.Context()).Err())
	c.ShutdownNoSave(t.Context())

	err = c.Incr(t.Context(), "n").Err()
	require.Error(t, err)
	require.NotContains(t, err.Error(), "number of clients")
	require.Equal(t, 1000, c.MaxInFlight())
}

// The sidecar finds the method by a type assertion, so a wrapper that hides it would go unnoticed.
func TestDriversWithPoolsLimitTheirCalls(t *testing.T) {
	t.Parallel()
	limited := func(driver any, err error) {
		t.Helper()
		require.NoError(t, err)
		assert.Implements(t, (*interface{ MaxInFlight() int })(nil), driver)
	}
	log := telemetry.Discard()
	for _, name := range []string{"postgresql", "cockroachdb", "mysql", "sqlserver", "mongodb", "redis", "sqlite"} {
		limited(state.Drivers.New(spec("state."+name, "v1", nil), log))
	}
	limited(state.Drivers.New(spec("state.postgresql", "v2", nil), log))
	for _, name := range []string{"postgresql", "mysql", "redis"} {
		limited(binding.Drivers.New(spec("bindings."+name, "v1", nil), log))
	}
	limited(configuration.Drivers.New(spec("configuration.postgresql", "v1", nil), log))
	limited(configuration.Drivers.New(spec("configuration.redis", "v1", nil), log))
	limited(lock.Drivers.New(spec("lock.redis", "v1", nil), log))
	limited(pubsub.Drivers.New(spec("pubsub.redis", "v1", nil), log))
}
