package main

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const (
	// poolSize is the number of connections to PostgreSQL. It is the default on a small node.
	poolSize  = "4"
	statePath = "/v1.0/state/statestore"
)

// cabledStore is an actor state store with a server of its own, which sidecars reach through a cable.
type cabledStore struct {
	cable     *servers.Cable
	resources string // the directory of the component
	url       string // of PostgreSQL, through the cable
	// One of these clients is set. They bypass the cable and the sidecar.
	postgres *pgx.Conn
	redis    *redis.Client
}

// newCabledStore starts postgresStore or redisStore, without a delay.
func newCabledStore(ctx context.Context, b *testing.B, run *bench, database string) *cabledStore {
	b.Helper()
	s := new(cabledStore)
	metadata := map[string]string{"actorStateStore": "true"}
	if database == postgresStore {
		direct, err := run.startPostgres(ctx, new(contender))
		require.NoError(b, err)
		s.postgres, err = pgx.Connect(ctx, direct)
		require.NoError(b, err)
		address, err := url.Parse(direct)
		require.NoError(b, err)
		s.cable = servers.NewCable(b, address.Host)
		address.Host = s.cable.Address
		s.url = address.String()
		metadata["connectionString"] = s.url
		metadata["maxConns"] = poolSize
		context.AfterFunc(ctx, func() { s.postgres.Close(ctx) }) // PostgreSQL's shutdown waits for its clients
	} else {
		server, err := run.keep(startRedis(ctx, run.home))
		require.NoError(b, err)
		s.redis = redis.NewClient(&redis.Options{Addr: server.addr, ReadTimeout: time.Minute})
		s.cable = servers.NewCable(b, server.addr)
		metadata["redisHost"] = s.cable.Address
		context.AfterFunc(ctx, func() { s.redis.Close() })
	}
	var err error
	s.resources, err = run.component("statestore", "state."+strings.ToLower(database), metadata)
	require.NoError(b, err)
	return s
}

// count returns the number of keys that match a pattern, in which * stands for any text.
func (s *cabledStore) count(ctx context.Context, b *testing.B, pattern string) (n int) {
	b.Helper()
	if s.postgres != nil {
		err := s.postgres.QueryRow(ctx, "SELECT count(*) FROM state WHERE key LIKE $1", strings.ReplaceAll(pattern, "*", "%")).Scan(&n)
		require.NoError(b, err)
		return n
	}
	// KEYS would hold up the measured requests. SCAN can return a key twice.
	keys := make(map[string]bool)
	scan := s.redis.Scan(ctx, 0, pattern, 2000).Iterator()
	for scan.Next(ctx) {
		keys[scan.Val()] = true
	}
	require.NoError(b, scan.Err())
	return len(keys)
}

// sidecar starts a sidecar without an app.
func (s *cabledStore) sidecar(ctx context.Context, b *testing.B, run *bench) *process {
	b.Helper()
	p, err := run.sidecarWith(ctx, services{}, "shop", "--resources-path", s.resources)
	require.NoError(b, err)
	return p
}

// workflowHost starts a sidecar with a worker. workflow is the section spec.workflow of its Configuration.
func (s *cabledStore) workflowHost(ctx context.Context, b *testing.B, run *bench, appID, workflow string) *workflowHost {
	b.Helper()
	config, err := run.workflowConfig(appID, workflow)
	require.NoError(b, err)
	h := &workflowHost{appID: appID}
	require.NoError(b, run.startHost(ctx, h, "--config", config, "--resources-path", s.resources))
	return h
}

// completedInstances returns how many instances the host lists as completed.
func (h *workflowHost) completedInstances(ctx context.Context, b *testing.B) int {
	b.Helper()
	page, err := h.list(ctx, workflowapi.Query{Limit: 1})
	require.NoError(b, err)
	return page.Counts["COMPLETED"]
}

var pgbenchRate = regexp.MustCompile(`tps = ([\d.]+)`)

// pgbench returns how many new keys pgbench saves in a second, in the sidecar's table and with as many connections.
// It runs for whole seconds.
func (s *cabledStore) pgbench(ctx context.Context, b *testing.B, perRoundTrip int, d time.Duration) float64 {
	b.Helper()
	const upsert = "INSERT INTO state (key, value, isbinary) VALUES ('pgbench||' || :key, :value, false) " +
		"ON CONFLICT (key) DO UPDATE SET value = excluded.value, updatedate = now();\n"
	saves := strings.Repeat("\\set key random(1, 1000000000000)\n"+upsert, perRoundTrip)
	script := filepath.Join(b.TempDir(), "saves.sql")
	require.NoError(b, os.WriteFile(script, []byte("\\startpipeline\n"+saves+"\\endpipeline\n"), 0o600))
	out, err := command(ctx, servers.PostgresProgram(b, "pgbench"), "--no-vacuum", "--protocol", "prepared", "--client", poolSize,
		"--time", fmt.Sprintf("%.0f", max(d.Seconds(), 1)), "--define", "value="+value, "--file", script, s.url).CombinedOutput()
	require.NoError(b, err, "%s", out)
	match := pgbenchRate.FindSubmatch(out)
	require.NotNil(b, match, "%s", out)
	roundTrips, err := strconv.ParseFloat(string(match[1]), 64)
	require.NoError(b, err)
	return roundTrips * float64(perRoundTrip)
}

// saveBody returns the body of a request that saves one key.
func saveBody(key string) string { return `[{"key":"` + key + `","value":` + value + `}]` }
