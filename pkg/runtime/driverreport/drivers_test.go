package driverreport_test

import (
	"context"
	"database/sql"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dapr/components-contrib/bindings"
	contribconfiguration "github.com/dapr/components-contrib/configuration"
	"github.com/dapr/components-contrib/lock"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/components-contrib/pubsub"
	"github.com/dapr/components-contrib/state"
	"github.com/dapr/kit/logger"
	"github.com/jackc/pgx/v5"
	"github.com/nats-io/nats.go"
	streams "github.com/nats-io/nats.go/jetstream"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/bson"
	"go.mongodb.org/mongo-driver/mongo"
	"go.mongodb.org/mongo-driver/mongo/options"

	"github.com/hyperdapr/dapr/pkg/blocks/configuration"
	redisbinding "github.com/hyperdapr/dapr/pkg/drivers/binding/redis"
	pgconfiguration "github.com/hyperdapr/dapr/pkg/drivers/configuration/postgresql"
	redisconfiguration "github.com/hyperdapr/dapr/pkg/drivers/configuration/redis"
	redislock "github.com/hyperdapr/dapr/pkg/drivers/lock/redis"
	redispubsub "github.com/hyperdapr/dapr/pkg/drivers/pubsub/redis"
	"github.com/hyperdapr/dapr/pkg/drivers/state/jetstream"
	"github.com/hyperdapr/dapr/pkg/drivers/state/mongodb"
	"github.com/hyperdapr/dapr/pkg/drivers/state/mysql"
	"github.com/hyperdapr/dapr/pkg/drivers/state/postgresql"
	redisstate "github.com/hyperdapr/dapr/pkg/drivers/state/redis"
	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/natstest"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

var quiet = telemetry.ForDriver(telemetry.Discard())

type opener func(context.Context, metadata.Base) (io.Closer, error)

func store(newStore func(logger.Logger) state.Store) opener {
	return func(ctx context.Context, base metadata.Base) (io.Closer, error) {
		s := newStore(quiet)
		return s, s.Init(ctx, state.Metadata{Base: base})
	}
}

// risks opens a component with pairs of a setting and its value, and returns the names of the harmful settings.
func (open opener) risks(t *testing.T, pairs ...string) (names []string) {
	t.Helper()
	properties := make(map[string]string)
	for pair := range slices.Chunk(pairs, 2) {
		properties[pair[0]] = pair[1]
	}
	var list driverreport.Risks
	driver, err := open(list.Attach(t.Context(), "component", telemetry.Discard()), metadata.Base{Properties: properties})
	require.NoError(t, err)
	for _, s := range list.Symptoms(t.Context()) {
		require.NotEmpty(t, s.Error)
		names = append(names, s.Reason)
	}
	require.NoError(t, driver.Close())
	require.Empty(t, list.Symptoms(t.Context()))
	return names
}

func TestEachBlockOnRedis(t *testing.T) {
	t.Parallel()
	blocks := map[string]opener{
		"state": store(redisstate.New),
		"lock": func(ctx context.Context, base metadata.Base) (io.Closer, error) {
			d := redislock.New(quiet)
			return d, d.InitLockStore(ctx, lock.Metadata{Base: base})
		},
		"pubsub": func(ctx context.Context, base metadata.Base) (io.Closer, error) {
			d := redispubsub.New(quiet)
			return d, d.Init(ctx, pubsub.Metadata{Base: base})
		},
		"binding": func(ctx context.Context, base metadata.Base) (io.Closer, error) {
			d := redisbinding.New(quiet)
			return d, d.Init(ctx, bindings.Metadata{Base: base})
		},
		"configuration": func(ctx context.Context, base metadata.Base) (io.Closer, error) {
			d := redisconfiguration.New(quiet)
			return d, d.Init(ctx, contribconfiguration.Metadata{Base: base})
		},
	}
	address := servers.Redis(t)
	admin := redis.NewClient(&redis.Options{Addr: address})
	defer admin.Close()
	warned := func(limit, policy string) (names []string) {
		require.NoError(t, admin.ConfigSet(t.Context(), "maxmemory", limit).Err())
		require.NoError(t, admin.ConfigSet(t.Context(), "maxmemory-policy", policy).Err())
		for name, open := range blocks {
			if len(open.risks(t, "redisHost", address, "consumerID", "app")) > 0 {
				names = append(names, name)
			}
		}
		return names
	}
	require.Empty(t, warned("64mb", "noeviction"))
	require.Len(t, warned("1", "noeviction"), len(blocks), "the server is full")
	require.Empty(t, warned("0", "allkeys-lru"))
	require.Equal(t, []string{"lock"}, warned("64mb", "volatile-lru"))
	require.Len(t, warned("64mb", "allkeys-lfu"), len(blocks))

	require.NoError(t, admin.Do(t.Context(), "acl", "setuser", "default", "-config").Err())
	require.Empty(t, blocks["state"].risks(t, "redisHost", address, "ttlInSeconds", "60"), "a cache")
	require.Equal(t, []string{"maxmemory-policy"}, blocks["state"].risks(t, "redisHost", address, "ttlInSeconds", "60", "actorStateStore", "true"))
	require.NoError(t, admin.Do(t.Context(), "acl", "setuser", "default", "-info").Err())
	require.Empty(t, blocks["lock"].risks(t, "redisHost", address), "the component opens although the server does not tell")
}

func TestPostgreSQL(t *testing.T) {
	tier.Second(t, "starts a server and two poolers")
	t.Parallel()
	url := servers.Postgres(t)
	exec := func(statements string) {
		admin, err := pgx.Connect(t.Context(), url)
		require.NoError(t, err)
		defer admin.Close(t.Context())
		_, err = admin.Exec(t.Context(), statements)
		require.NoError(t, err)
	}
	open := store(postgresql.NewV1)
	require.Equal(t, []string{"fsync"}, open.risks(t, "connectionString", url), "the servers of tests have it off")
	require.Empty(t, open.risks(t, "connectionString", url+"&neon.timeline_id=1&synchronous_commit=off"))
	exec("ALTER TABLE state SET UNLOGGED; ALTER ROLE postgres SET synchronous_commit = off")
	require.ElementsMatch(t, []string{"fsync", "synchronous_commit", "UNLOGGED"}, open.risks(t, "connectionString", url))

	exec("CREATE TABLE items (key text, value text, version text, metadata json)")
	direct, _ := subscribe(t, url)
	session, changes := subscribe(t, servers.PgBouncer(t, url, "pool_mode = session"))
	transaction, _ := subscribe(t, servers.PgBouncer(t, url, ""))
	eventually.True(t, func() bool { return len(transaction.Symptoms(t.Context())) == 1 }, "the probe is missed")
	require.Equal(t, "pool_mode", transaction.Symptoms(t.Context())[0].Reason)
	time.Sleep(deadpeer.PingAfter) // the last probe has also reached the other listener, which was not idle therefore
	require.Empty(t, direct.Symptoms(t.Context()))
	require.Empty(t, session.Symptoms(t.Context()))
	exec(`NOTIFY items, '{"data": {"key": "colour"}}'`)
	eventually.True(t, func() bool { return changes.Load() == 1 }, "a pooler in session mode delivers")
}

// subscribe returns when a subscription to configuration is active.
func subscribe(t *testing.T, url string) (list *driverreport.Risks, changes *atomic.Int32) {
	t.Helper()
	list, changes = new(driverreport.Risks), new(atomic.Int32)
	d := pgconfiguration.New(quiet)
	base := metadata.Base{Properties: map[string]string{"connectionString": url, "table": "items", "notifyChannel": "items", "queryExecMode": "exec"}}
	require.NoError(t, d.Init(list.Attach(t.Context(), "settings", telemetry.Discard()), contribconfiguration.Metadata{Base: base}))
	var watch sync.WaitGroup
	var active atomic.Bool
	watch.Go(func() {
		defer d.Close()
		_ = d.Watch(t.Context(), &contribconfiguration.SubscribeRequest{}, func() { active.Store(true) }, func(configuration.Items) { changes.Add(1) })
	})
	t.Cleanup(watch.Wait)
	eventually.True(t, active.Load, "the subscription starts")
	return list, changes
}

func TestMySQL(t *testing.T) {
	tier.Second(t, "starts a server")
	t.Parallel()
	source, open := servers.MySQL(t), store(mysql.New)
	require.Empty(t, open.risks(t, "connectionString", source))
	admin, err := sql.Open("mysql", source+"dapr_state_store?multiStatements=true")
	require.NoError(t, err)
	defer admin.Close()
	_, err = admin.ExecContext(t.Context(), "SET GLOBAL innodb_flush_log_at_trx_commit = 2; ALTER TABLE state MODIFY id VARBINARY(255), ENGINE = MyISAM")
	require.NoError(t, err)
	require.Equal(t, []string{"innodb_flush_log_at_trx_commit", "ENGINE"}, open.risks(t, "connectionString", source))
}

func TestMongoDB(t *testing.T) {
	tier.Second(t, "starts a server")
	t.Parallel()
	address, open := servers.MongoDB(t), store(mongodb.New)
	require.Equal(t, []string{"ttlMonitorEnabled"}, open.risks(t, "host", address, "operationTimeout", "1m"), "the servers of tests have it off")
	admin, err := mongo.Connect(t.Context(), options.Client().SetHosts([]string{address}))
	require.NoError(t, err)
	defer admin.Disconnect(t.Context())
	require.NoError(t, admin.Database("admin").RunCommand(t.Context(), bson.D{{Key: "setParameter", Value: 1}, {Key: "ttlMonitorEnabled", Value: true}}).Err())
	require.Empty(t, open.risks(t, "host", address, "operationTimeout", "1m"))
}

func TestJetStream(t *testing.T) {
	tier.Second(t, "starts a server")
	t.Parallel()
	url := "nats://" + natstest.JetStream(t, "unused")
	conn, err := nats.Connect(url, nats.Timeout(eventually.Limit))
	require.NoError(t, err)
	defer conn.Close()
	admin, err := streams.New(conn, streams.WithDefaultTimeout(eventually.Limit))
	require.NoError(t, err)
	for storage, want := range map[streams.StorageType][]string{streams.FileStorage: nil, streams.MemoryStorage: {"storage"}} {
		_, err = admin.CreateKeyValue(t.Context(), streams.KeyValueConfig{Bucket: storage.String(), Storage: storage})
		require.NoError(t, err)
		require.Equal(t, want, store(jetstream.New).risks(t, "natsURL", url, "bucket", storage.String()))
	}
}
