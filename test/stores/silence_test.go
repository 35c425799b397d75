package stores

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/metadata"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/binding"
	"github.com/hyperdapr/dapr/pkg/blocks/lock"
	"github.com/hyperdapr/dapr/pkg/blocks/secret"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// behindCable returns a cable to the server in a setting, and the component that uses it.
func behindCable(t *testing.T, s component.Spec, setting string) (*servers.Cable, component.Spec) {
	t.Helper()
	cable, value := throughCable(t, s.Metadata[setting])
	return cable, with(s, setting, value)
}

// goSilent puts a component behind a cable that goes silent. The test calls finish after its other work, so that the
// wait costs no time.
func goSilent(t *testing.T, s component.Spec, setting string) (finish func()) {
	t.Helper()
	cable, s := behindCable(t, s, setting)
	return goSilentOn(t, cable, s)
}

// goSilentOn opens a component twice: one is idle while its connections go silent, and the other makes a request. With
// the defaults of Go and of the system, they would notice after minutes.
func goSilentOn(t *testing.T, cable *servers.Cable, s component.Spec) (finish func()) {
	t.Helper()
	if tier.SecondSkipped() {
		return func() {}
	}
	idle, busy := requestOf(t, s), requestOf(t, s)
	cable.Replug() // some libraries have other clients for Init, which make no later request
	works := func(request func(context.Context) error) {
		t.Helper()
		eventually.NoError(t, eventually.Limit, func() error { return request(t.Context()) })
	}
	eventually.True(t, func() bool {
		works(idle)
		works(busy)
		return cable.Connections() > 0 // emulators close a connection after a few idle seconds
	}, "%s uses the cable", s.Type)
	noticed := cable.ForgetAndWatch(t)

	var ended atomic.Bool
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		_ = busy(ctx) // only some drivers repeat it
		ended.Store(true)
	})
	return func() {
		t.Helper()
		defer running.Wait()
		defer cancel()
		eventually.True(t, noticed, "%s gives up its silent connections", s.Type)
		eventually.True(t, ended.Load, "the request of %s ends", s.Type)
		// The other clients learn of the end in a goroutine, which may not have run yet.
		checksBeforeUse := slices.ContainsFunc([]string{"redis", "postgresql", "mysql"}, func(name string) bool { return strings.HasSuffix(s.Type, name) })
		if checksBeforeUse {
			require.NoError(t, idle(t.Context()), "the first request after the silence")
		}
		works(idle)
		works(busy)
	}
}

// openIn opens a component until the end of the test.
func openIn(t *testing.T, owner component.Owner, s component.Spec) {
	t.Helper()
	require.NoError(t, owner.Open(t.Context(), s))
	t.Cleanup(func() { require.NoError(t, owner.Close(context.WithoutCancel(t.Context()), s.Name)) })
}

// requestOf opens a component, and returns one of its requests. That is a write if the component has one.
func requestOf(t *testing.T, s component.Spec) func(context.Context) error {
	t.Helper()
	rules, log, metrics := statetest.Patient(t), telemetry.Discard(), telemetry.NewMetrics("app")
	switch kind, _, _ := strings.Cut(s.Type, "."); {
	case kind == "state":
		b := open(t, with(s, "keyPrefix", "silent"))
		const key = "k"
		return func(ctx context.Context) error {
			err := b.Save(ctx, s.Name, []state.SaveRequest{jsonValue(key, "1")})
			if err == nil && s.Type != "state.sqlserver" { // its mock has no rows
				_, err = b.Get(ctx, s.Name, state.GetRequest{Key: key})
			}
			return err
		}
	case kind == "lock":
		b := lock.New(lock.Options{AppID: "app", Rules: rules, Log: log, Metrics: metrics})
		openIn(t, b.Components(), s)
		return func(ctx context.Context) error {
			_, err := b.TryLock(ctx, s.Name, "till", "ann", 1)
			return err
		}
	case kind == "secretstores":
		b := secret.New(secret.Options{Rules: rules, Log: log, Metrics: metrics})
		openIn(t, b.Components(), s)
		return func(ctx context.Context) error {
			_, err := b.Resolve(ctx, s.Name, "db")
			return err
		}
	case kind == "search":
		return writeThroughSidecar(t, s, "/indexes/cars", "", "/documents", `{"documents": [{"id": "a", "content": "e30="}]}`)
	case kind == "vector":
		return writeThroughSidecar(t, s, "/collections/cars", `{"dimensions": 1}`, "/vectors", `{"records": [{"id": "a", "values": [1]}]}`)
	case s.Type == "bindings.redis":
		driver, err := binding.Drivers.New(s, log)
		require.NoError(t, err)
		output := driver.(bindings.OutputBinding)
		require.NoError(t, output.Init(t.Context(), bindings.Metadata{Base: metadata.Base{Properties: s.Metadata}}))
		t.Cleanup(func() { require.NoError(t, output.Close()) })
		return func(ctx context.Context) error {
			_, err := output.Invoke(ctx, &bindings.InvokeRequest{Operation: "increment", Metadata: map[string]string{"key": "visits"}})
			return err
		}
	}
	return mustOpenSQL(t, s).read
}

// TestSilence has the drivers whose servers are cheap to start. The others call goSilent in their own tests.
func TestSilence(t *testing.T) {
	tier.Second(t, "waits for a silent peer")
	t.Parallel()
	redisServer, postgres := servers.Redis(t), servers.PGVector(t)
	db, err := pgxpool.New(t.Context(), postgres)
	require.NoError(t, err)
	t.Cleanup(db.Close)
	_, err = db.Exec(t.Context(), settingsTable)
	require.NoError(t, err)
	onRedis := func(typ string) component.Spec {
		return spec(typ, "v1", map[string]string{"redisHost": redisServer, "readTimeout": "2m"})
	}
	onPostgres := func(typ string) component.Spec {
		return spec(typ, "v1", map[string]string{"connectionString": postgres, "timeout": "2m", "table": "settings", "notifyChannel": "config"})
	}
	open(t, onPostgres("state.postgresql")) // the binding reads its table
	vault := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"data": {"data": {"password": "x"}}}`)
	}))
	t.Cleanup(vault.Close)

	// Subtests that call t.Parallel would wait for each other, because only a few run at a time.
	var all sync.WaitGroup
	defer all.Wait()
	run := func(name string, test func(*testing.T)) { all.Go(func() { t.Run(name, test) }) }
	for setting, components := range map[string][]component.Spec{
		"redisHost": {onRedis("state.redis"), onRedis("lock.redis"), onRedis("configuration.redis"), onRedis("bindings.redis")},
		"connectionString": {
			onPostgres("state.postgresql"), onPostgres("configuration.postgresql"), onPostgres("bindings.postgresql"),
			onPostgres("search.postgresql"), onPostgres("vector.postgresql"),
			spec("state.sqlserver", "v2", map[string]string{
				"connectionString": "sqlserver://user:password@" + serveTCP(t, new(sqlServer).serve) + "?database=state&encrypt=disable", "cleanupInterval": "0",
			}),
		},
		"endpoints": {spec("state.etcd", "v2", map[string]string{"endpoints": servers.Etcd(t)})},
		"natsURL":   {jetStreamSpec(t)},
		"vaultAddr": {spec("secretstores.hashicorp.vault", "v1", map[string]string{"vaultAddr": vault.URL, "vaultToken": "any"})},
	} {
		for _, s := range components {
			run(s.Type, func(t *testing.T) {
				t.Helper()
				goSilent(t, s, setting)()
			})
		}
	}
	run("state.memcached", testSilentMemcached)
	run("subscription on Redis", func(t *testing.T) {
		t.Helper()
		client := redisClient(t, redisServer)
		testSilentSubscription(t, onRedis("configuration.redis"), "redisHost", func() error { return client.Set(t.Context(), "size", "huge", 0).Err() })
	})
	run("subscription on PostgreSQL", func(t *testing.T) {
		t.Helper()
		testSilentSubscription(t, onPostgres("configuration.postgresql"), "connectionString", func() error {
			_, err := db.Exec(t.Context(), "INSERT INTO settings VALUES ('size', 'huge', '1', '{}')")
			return err
		})
	})
	for name, test := range map[string]func(*testing.T, pgSchema){
		"PostgreSQL drops a vanished client": testPGVanishedClient, "a wait for a lock": testPGLongWait, "settings of PostgreSQL": testPGSessionSettings,
	} {
		run(name, func(t *testing.T) {
			t.Helper()
			test(t, newPGSchema(t, postgres))
		})
	}
}

// The driver has no probes. It gives up after its timeout, and the store repeats the request.
func testSilentMemcached(t *testing.T) {
	t.Helper()
	cable, s := behindCable(t, spec("state.memcached", "v1", map[string]string{"hosts": servers.Memcached(t), "timeout": "10000"}), "hosts")
	c := newClient(t, s)
	cable.Replug()
	require.NoError(t, c.save(jsonValue("k", "1")))
	cable.Forget(t)
	require.NoError(t, c.save(jsonValue("k", "2")))
	c.want("k", "2")
}

// testSilentSubscription checks that a subscription reports a change that was made while its connection was silent.
func testSilentSubscription(t *testing.T, s component.Spec, setting string, change func() error) {
	t.Helper()
	cable, s := behindCable(t, s, setting)
	w := watchSize(t, s)
	cable.ForgetAndWatch(t)
	require.NoError(t, change())
	w.gets("huge")
}
