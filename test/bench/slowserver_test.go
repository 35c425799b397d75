package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// slowServer is a component whose server has a known capacity, behind a sidecar.
type slowServer struct {
	sidecar *process
	// capacity is in saves per second.
	capacity float64
	// A POST of body to path saves a key. stored returns the saved keys, with the app's prefix.
	path   string
	body   func(key string) string
	stored func() ([]string, error)
}

var slowServers = []struct {
	name  string
	start func(context.Context, *testing.B, *bench) slowServer
}{{postgresStore, slowPostgres}, {redisStore, slowRedis}, {"HTTP", slowWebService}}

// slowWrites makes each saved row occupy its connection, so that shared round trips cannot raise the capacity.
const slowWrites = `
CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(%f); RETURN NEW; END';
CREATE TRIGGER slow BEFORE INSERT ON state FOR EACH ROW EXECUTE FUNCTION slow()`

func slowPostgres(ctx context.Context, b *testing.B, run *bench) slowServer {
	b.Helper()
	store := newCabledStore(ctx, b, run, postgresStore)
	sidecar := store.sidecar(ctx, b, run)
	_, err := store.postgres.Exec(ctx, fmt.Sprintf(slowWrites, saveDuration.Seconds()))
	require.NoError(b, err)
	return slowServer{sidecar, store.pgbench(ctx, b, 1, *calmDuration/2), statePath, saveBody, func() ([]string, error) {
		rows, _ := store.postgres.Query(ctx, "SELECT key FROM state") // CollectRows returns its error
		return pgx.CollectRows(rows, pgx.RowTo[string])
	}}
}

// saveTurns yields a turn for each save of a server that is as fast as slowPostgres with its four connections. Unlike a
// ticker, it catches up after a short delay of this process.
func saveTurns(ctx context.Context) (_ <-chan struct{}, perSecond float64) {
	turns := make(chan struct{})
	perSecond = 4 / saveDuration.Seconds()
	go func() {
		for limiter := rate.NewLimiter(rate.Limit(perSecond), 20); limiter.Wait(ctx) == nil; {
			select {
			case turns <- struct{}{}:
			case <-ctx.Done():
			}
		}
	}()
	return turns, perSecond
}

// slowRedis lets the saves of all connections pass in turn. Like Redis, it executes what it has received, even if the
// client has left.
func slowRedis(ctx context.Context, b *testing.B, run *bench) slowServer {
	b.Helper()
	store := newCabledStore(ctx, b, run, redisStore)
	turns, capacity := saveTurns(ctx)
	store.cable.Redirect(servers.Relay(b, store.redis.Options().Addr, func(client, server net.Conn) {
		go io.Copy(client, server)
		go func() {
			defer server.Close()
			defer client.Close()
			for commands := bufio.NewReader(client); ; {
				line, err := commands.ReadBytes('\n')
				if bytes.HasPrefix(line, []byte("shop||")) {
					select {
					case <-turns:
					case <-ctx.Done():
					}
				}
				if _, unsent := server.Write(line); err != nil || unsent != nil {
					return
				}
			}
		}()
	}))
	return slowServer{store.sidecar(ctx, b, run), capacity, statePath, saveBody, func() ([]string, error) { return store.redis.Keys(ctx, "*").Result() }}
}

// timeoutAndRetry gives a binding the timeout that a state store has.
const timeoutAndRetry = `
apiVersion: dapr.io/v1alpha1
kind: Resiliency
metadata: {name: archive}
spec:
  policies:
    timeouts: {DefaultTimeoutPolicy: 5s}
    retries: {DefaultRetryPolicy: {policy: constant, duration: 1s, maxRetries: 1}}
`

// slowWebService is behind bindings.http, which has no pool. It skips the requests whose connections
// close while they wait.
func slowWebService(ctx context.Context, b *testing.B, run *bench) slowServer {
	b.Helper()
	turns, capacity := saveTurns(ctx)
	var mu sync.Mutex
	keys := make(map[string]bool)
	service := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		key, _ := io.ReadAll(r.Body)
		select {
		case <-turns:
			mu.Lock()
			defer mu.Unlock()
			keys["shop||"+string(bytes.Trim(key, `"`))] = true
		case <-r.Context().Done():
		}
	}))
	b.Cleanup(service.Close)
	resources, err := run.component("archive", "bindings.http", map[string]string{"url": service.URL})
	require.NoError(b, err)
	require.NoError(b, os.WriteFile(filepath.Join(resources, "resiliency.yaml"), []byte(timeoutAndRetry), 0o600))
	sidecar, err := run.sidecarWith(ctx, services{}, "shop", "--resources-path", resources)
	require.NoError(b, err)
	body := func(key string) string { return `{"operation":"post","data":"` + key + `"}` }
	return slowServer{sidecar, capacity, "/v1.0/bindings/archive", body, func() ([]string, error) {
		mu.Lock()
		defer mu.Unlock()
		return slices.Collect(maps.Keys(keys)), nil
	}}
}
