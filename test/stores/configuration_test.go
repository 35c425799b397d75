package stores

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	goredis "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/configuration"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// settings is a server with configuration items.
type settings interface {
	// set writes an item with a version.
	set(t *testing.T, key, value, version string)
	remove(t *testing.T, key string)
}

type redisSettings struct{ *goredis.Client }

func (r redisSettings) set(t *testing.T, key, value, version string) {
	t.Helper()
	require.NoError(t, r.Set(t.Context(), key, value+"||"+version, 0).Err())
}

func (r redisSettings) remove(t *testing.T, key string) {
	t.Helper()
	require.NoError(t, r.Del(t.Context(), key).Err())
}

func TestConfigurationRedis(t *testing.T) {
	t.Parallel()
	address := servers.Redis(t)
	client := goredis.NewClient(&goredis.Options{Addr: address})
	t.Cleanup(func() { client.Close() })
	require.NoError(t, client.ConfigSet(t.Context(), "notify-keyspace-events", "El").Err())
	require.NoError(t, client.HSet(t.Context(), "order", "data", "1").Err(), "of a state store")
	testConfiguration(t, redisSettings{client}, address, func(address string) component.Spec {
		return component.Spec{Name: "settings", Type: "configuration.redis", Metadata: map[string]string{"redisHost": address}}
	})
	flags, err := client.ConfigGet(t.Context(), "notify-keyspace-events").Result()
	require.NoError(t, err)
	for _, flag := range "ElKg$xe" {
		require.Contains(t, flags["notify-keyspace-events"], string(flag))
	}
}

type postgresSettings struct{ *pgx.Conn }

func (p postgresSettings) set(t *testing.T, key, value, version string) {
	t.Helper()
	_, err := p.Exec(t.Context(), "INSERT INTO settings VALUES ($1, $2, $3, '{}') ON CONFLICT (key) DO UPDATE SET value = $2, version = $3", key, value, version)
	require.NoError(t, err)
}

func (p postgresSettings) remove(t *testing.T, key string) {
	t.Helper()
	_, err := p.Exec(t.Context(), "DELETE FROM settings WHERE key = $1", key)
	require.NoError(t, err)
}

// The table and the trigger are as in the documentation of Dapr.
const settingsTable = `
CREATE TABLE settings (key VARCHAR PRIMARY KEY, value VARCHAR NOT NULL, version VARCHAR NOT NULL, metadata JSON);
CREATE FUNCTION notify_event() RETURNS TRIGGER AS $$
	DECLARE data json;
	BEGIN
		IF (TG_OP = 'DELETE') THEN data = row_to_json(OLD); ELSE data = row_to_json(NEW); END IF;
		PERFORM pg_notify('config', json_build_object('table', TG_TABLE_NAME, 'action', TG_OP, 'data', data)::text);
		RETURN NULL;
	END;
$$ LANGUAGE plpgsql;
CREATE TRIGGER config AFTER INSERT OR UPDATE OR DELETE ON settings FOR EACH ROW EXECUTE PROCEDURE notify_event();`

func TestConfigurationPostgreSQL(t *testing.T) {
	t.Parallel()
	url := servers.Postgres(t)
	conn, err := pgx.Connect(t.Context(), url)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close(context.WithoutCancel(t.Context())) })
	_, err = conn.Exec(t.Context(), settingsTable)
	require.NoError(t, err)
	address := regexp.MustCompile(`127\.0\.0\.1:\d+`).FindString(url)
	testConfiguration(t, postgresSettings{conn}, address, func(address2 string) component.Spec {
		return component.Spec{Name: "settings", Type: "configuration.postgresql", Metadata: map[string]string{
			"connectionString": strings.Replace(url, address, address2, 1), "table": "settings", "notifyChannel": "config",
		}}
	})
}

// testConfiguration tests what apps expect of every configuration store.
func testConfiguration(t *testing.T, server settings, address string, spec func(address string) component.Spec) {
	t.Helper()
	cable := servers.NewCable(t, address)
	b := configuration.New(configuration.Options{Rules: statetest.Patient(t), Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	require.NoError(t, b.Components().Open(t.Context(), spec(cable.Address)))
	defer func() {
		b.EndStreams()
		require.NoError(t, b.Components().Close(t.Context(), "settings"))
		require.NoError(t, b.Close(t.Context()))
	}()
	get := func(keys ...string) map[string]string {
		t.Helper()
		items, err := b.Get(t.Context(), "settings", keys, nil)
		require.NoError(t, err)
		got := make(map[string]string)
		for key, item := range items {
			got[key] = item.Value + "/" + item.Version
		}
		return got
	}
	require.Empty(t, get())
	require.Empty(t, get("colour"))
	server.set(t, "colour", "blue", "1")
	server.set(t, "size", "7", "2")
	require.Equal(t, map[string]string{"colour": "blue/1"}, get("colour", "other"))
	require.Equal(t, map[string]string{"colour": "blue/1", "size": "7/2"}, get())

	// subscribe returns the changes, and a function that ends the subscription.
	subscribe := func(keys ...string) (changes <-chan string, end func()) {
		ctx, cancel := context.WithCancel(t.Context())
		started, ended, got := make(chan struct{}), make(chan error, 1), make(chan string, 100)
		go func() {
			ended <- b.Subscribe(ctx, configuration.Request{Store: "settings", Keys: keys}, func(_ context.Context, _ string, items configuration.Items) error {
				if items == nil {
					close(started)
				}
				for key, item := range items {
					got <- key + "=" + item.Value
				}
				return nil
			})
		}()
		select {
		case <-started:
		case err := <-ended:
			t.Fatal(err)
		}
		return got, func() {
			cancel()
			require.ErrorIs(t, <-ended, context.Canceled)
		}
	}
	next := func(changes <-chan string) string {
		t.Helper()
		select {
		case c := <-changes:
			return c
		case <-time.After(time.Minute):
			t.Fatal("no change")
			return ""
		}
	}
	for i := range 20 { // a change right after the start is not missed
		changes, end := subscribe("size")
		server.set(t, "colour", strconv.Itoa(i), "1")
		server.set(t, "size", strconv.Itoa(i), "1")
		require.Equal(t, "size="+strconv.Itoa(i), next(changes))
		end()
	}

	one, endOne := subscribe("colour", "size")
	all, endAll := subscribe()
	server.remove(t, "colour")
	require.Equal(t, "colour=", next(one))
	require.Equal(t, "colour=", next(all))
	cable.Pull()
	server.set(t, "size", "huge", "3")
	cable.Plug()
	for _, changes := range []<-chan string{one, all} { // which report the other items again
		require.Eventually(t, func() bool { return next(changes) == "size=huge" }, time.Minute, time.Millisecond)
	}
	server.set(t, "new", "1", "1")
	require.Equal(t, "new=1", next(all))
	for _, key := range []string{"a-b", "a b", "s*", "s%", "siz_", "a'; --", "a\r\nb", "ключ"} { // each works, or is refused with a rule
		server.set(t, key, "odd", "1")
		require.Equal(t, key+"=odd", next(all), "it does not disturb the subscription to all keys")
		items, err := b.Get(t.Context(), "settings", []string{key}, nil)
		if err == nil {
			require.Len(t, items, 1)
			require.Equal(t, "odd", items[key].Value)
			continue
		}
		requireStatus(t, err, http.StatusBadRequest)
		require.ErrorContains(t, err, "a key must")
		requireStatus(t, b.Subscribe(t.Context(), configuration.Request{Store: "settings", Keys: []string{key}}, nil), http.StatusBadRequest)
	}
	endOne()
	endAll()

	// More subscriptions than a driver usually has connections for reads.
	for range 30 {
		_, end := subscribe("size")
		defer end()
	}
	require.Equal(t, map[string]string{"size": "huge/3"}, get("size"))
}

// The server is a stand-in. It has one item, whose entity tag is its value.
func TestConfigurationAzure(t *testing.T) {
	t.Parallel()
	var colour atomic.Value
	colour.Store("blue")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		value := colour.Load().(string)
		switch {
		case r.URL.Path != "/kv/colour":
			http.NotFound(w, r)
		case r.Header.Get("If-None-Match") == value:
			w.WriteHeader(http.StatusNotModified)
		default:
			w.Header().Set("Content-Type", "application/vnd.microsoft.appconfig.kv+json")
			w.Header().Set("ETag", value)
			w.Header().Set("Sync-Token", "id=1;sn=1")
			_, _ = fmt.Fprintf(w, `{"key":"colour","value":%q,"etag":%q}`, value, value)
		}
	}))
	t.Cleanup(server.Close)
	b := configuration.New(configuration.Options{Rules: statetest.Patient(t), Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	require.NoError(t, b.Components().Open(t.Context(), component.Spec{Name: "settings", Type: "configuration.azure.appconfig", Metadata: map[string]string{
		"connectionString": "Endpoint=" + server.URL + ";Id=me;Secret=c2VjcmV0", "subscribePollInterval": "10ms",
	}}))
	items, err := b.Get(t.Context(), "settings", []string{"colour"}, nil)
	require.NoError(t, err)
	require.Equal(t, "blue", items["colour"].Value)

	ctx, cancel := context.WithCancel(t.Context())
	changes, ended := make(chan string, 10), make(chan error)
	go func() {
		r := configuration.Request{Store: "settings", Keys: []string{"colour"}, Metadata: map[string]string{"sentinelKey": "colour"}}
		ended <- b.Subscribe(ctx, r, func(_ context.Context, _ string, items configuration.Items) error {
			if items != nil {
				changes <- items["colour"].Value
			}
			return nil
		})
	}()
	require.Equal(t, "blue", <-changes)
	colour.Store("green")
	require.Equal(t, "green", <-changes)
	cancel()
	require.ErrorIs(t, <-ended, context.Canceled)
	require.NoError(t, b.Components().Close(t.Context(), "settings"))
}
