package stores

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	contrib "github.com/dapr/components-contrib/configuration"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/configuration"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// sizeWatcher has a subscription to the item size.
type sizeWatcher struct {
	t      *testing.T
	block  *configuration.Block
	log    lockedbuffer.Buffer
	values sync.Map
}

func watchSize(t *testing.T, s component.Spec) *sizeWatcher {
	t.Helper()
	w := &sizeWatcher{t: t}
	w.block = configuration.New(configuration.Options{Rules: statetest.Patient(t), Log: slog.New(slog.NewTextHandler(&w.log, nil)), Metrics: telemetry.NewMetrics("app")})
	t.Cleanup(func() { require.NoError(t, w.block.Close(context.WithoutCancel(t.Context()))) })
	openIn(t, w.block.Components(), s)
	var subscriber sync.WaitGroup
	t.Cleanup(subscriber.Wait)
	subscriber.Go(func() {
		err := w.block.Subscribe(t.Context(), configuration.Request{Store: s.Name, Keys: []string{"size"}}, func(_ context.Context, _ string, items configuration.Items) error {
			w.values.Store(cmp.Or(items["size"], new(contrib.Item)).Value, true)
			return nil
		})
		assert.ErrorIs(t, err, context.Canceled)
	})
	w.gets("") // the start
	return w
}

func (w *sizeWatcher) gets(value string) {
	w.t.Helper()
	eventually.True(w.t, func() bool {
		_, ok := w.values.Load(value)
		return ok
	}, "the subscription reports %q", value)
}

// problems returns the entries in the metadata, from which the health check takes its reasons.
func (w *sizeWatcher) problems() string {
	var metadata runtimev1.GetMetadataResponse
	w.block.Describe(&metadata)
	return fmt.Sprint(metadata.GetExtendedMetadata())
}

// says waits until health and log have the reason.
func (w *sizeWatcher) says(reason string) {
	w.t.Helper()
	eventually.True(w.t, func() bool {
		_, warning, _ := strings.Cut(w.log.String(), "cannot subscribe again")
		return strings.Contains(warning, reason) && strings.Contains(w.problems(), reason)
	}, "health and log say %q", reason)
	require.Contains(w.t, w.problems(), `"component":"statestore","kind":"configuration store"`)
}

// In each of these, the connection of the subscription would stay open and respond to pings, or the server refuses a new one.
func TestSubscriptionAtAChangedServer(t *testing.T) {
	tier.Second(t, "waits for the checks of subscriptions")
	t.Parallel()
	g := together{t: t}
	defer g.all.Wait()
	onRedis := func(address string) component.Spec {
		return spec("configuration.redis", "v1", map[string]string{"redisHost": address})
	}
	g.run("PostgreSQL is demoted", func(t *testing.T) {
		t.Helper()
		old, onOld := failoverPostgres(t)
		next, onNext := failoverPostgres(t)
		n := newName(t, old)
		s := spec("configuration.postgresql", "v1", map[string]string{"connectionString": old, "table": "settings", "notifyChannel": "config"})
		w := watchSize(t, n.in(s, "connectionString"))
		demotePostgres(t, old, onOld)
		reader := watchSize(t, s)
		n.point(next)
		require.NoError(t, onNext("INSERT INTO settings VALUES ('size', 'huge', '1', '{}')"))
		w.gets("huge")
		require.NoError(t, onOld("INSERT INTO settings VALUES ('size', 'tiny', '1', '{}')"))
		reader.gets("tiny")
		require.NotContains(t, reader.log.String(), "WARN", "a session that was always read-only is no failover")
	})
	g.run("PostgreSQL refuses", func(t *testing.T) {
		t.Helper()
		url, exec := failoverPostgres(t)
		require.NoError(t, exec("CREATE ROLE app LOGIN; GRANT SELECT ON settings TO app"))
		w := watchSize(t, spec("configuration.postgresql", "v1", map[string]string{
			"connectionString": strings.Replace(url, "postgres@", "app@", 1), "table": "settings", "notifyChannel": "config",
		}))
		require.NoError(t, exec("ALTER ROLE app NOLOGIN"))
		require.NoError(t, exec("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'"))
		w.says("not permitted to log in")
		require.NoError(t, exec("INSERT INTO settings VALUES ('size', 'huge', '1', '{}'); ALTER ROLE app LOGIN"))
		w.gets("huge")
		eventually.True(t, func() bool { return w.problems() == "map[]" }, "the problem has ended")
	})
	g.run("Redis loses its setting", func(t *testing.T) {
		t.Helper()
		address := servers.Redis(t)
		w, admin := watchSize(t, onRedis(address)), redisClient(t, address)
		require.NoError(t, admin.ConfigSet(t.Context(), "notify-keyspace-events", "").Err())
		require.NoError(t, admin.Set(t.Context(), "size", "huge", 0).Err())
		w.gets("huge")
	})
	g.run("Redis refuses", func(t *testing.T) {
		t.Helper()
		address := servers.Redis(t)
		w := watchSize(t, onRedis(address))
		require.Equal(t, "+OK", ask(t, address, "ACL SETUSER default resetchannels"))
		w.says("NOPERM")
		require.Equal(t, "+OK", ask(t, address, "SET size huge"))
		require.Equal(t, "+OK", ask(t, address, "ACL SETUSER default allchannels"))
		w.gets("huge")
		eventually.True(t, func() bool { return w.problems() == "map[]" }, "the problem has ended")
	})
	g.run("Redis is demoted, and cannot reach the primary", func(t *testing.T) {
		t.Helper()
		old, next := servers.Redis(t), servers.Redis(t)
		n, cable := newName(t, old), servers.NewCable(t, next)
		w := watchSize(t, onRedis(n.address))
		cable.Pull()
		require.Equal(t, "+OK", ask(t, old, "REPLICAOF "+strings.Replace(cable.Address, ":", " ", 1)))
		w.says("has lost its primary")
		n.point(next)
		require.Equal(t, "+OK", ask(t, next, "SET size huge"))
		w.gets("huge")
	})
	g.run("Redis Cluster gets a shard", func(t *testing.T) {
		t.Helper()
		first, second, ctx := servers.RedisBehindProxy(t), servers.RedisBehindProxy(t), t.Context()
		from, to := redisClient(t, first), redisClient(t, second)
		w := watchSize(t, with(onRedis(first), "redisType", "cluster"))
		require.NoError(t, to.ClusterResetHard(ctx).Err())
		host, port, _ := strings.Cut(first, ":")
		require.NoError(t, to.Do(ctx, "cluster", "meet", host, port, from.ConfigGet(ctx, "cluster-port").Val()["cluster-port"]).Err())
		slot, id := from.ClusterKeySlot(ctx, "size").Val(), to.ClusterMyID(ctx).Val()
		eventually.NoError(t, eventually.Limit, func() error { return from.Do(ctx, "cluster", "setslot", slot, "node", id).Err() })
		require.NoError(t, to.Do(ctx, "cluster", "setslot", slot, "node", id).Err())
		require.NoError(t, to.Do(ctx, "cluster", "bumpepoch").Err())
		eventually.NoError(t, eventually.Limit, func() error { return to.Set(ctx, "size", "huge", 0).Err() })
		w.gets("huge")
	})
}
