package raced

import (
	"context"
	"database/sql"
	"fmt"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/jackc/pgx/v5"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/state"
	"github.com/hyperdapr/dapr/pkg/runtime/workflow/record"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/servers"
)

// copies is how many instances BenchmarkWorkflowList lists. The database copies them from one.
const copies = 100_000

// BenchmarkWorkflowList measures the first page among instances that wait, each with five rows.
func BenchmarkWorkflowList(b *testing.B) {
	b.Run("Redis", func(b *testing.B) {
		address := servers.Redis(b)
		benchmarkList(b, spec("state.redis", "v1", map[string]string{"redisHost": address}), func() error {
			client := redis.NewClient(&redis.Options{Addr: address, ReadTimeout: -1})
			defer client.Close()
			return client.Eval(b.Context(), `for _, key in ipairs(redis.call("KEYS", "*TEMPLATE*")) do for i = 1, ARGV[1] do
				redis.call("COPY", key, (string.gsub(key, "TEMPLATE", string.sub(redis.sha1hex(i), 5)))) end end return 0`, nil, copies).Err()
		})
	})
	b.Run("SQLite", func(b *testing.B) {
		file := unsyncedSQLite(b)
		benchmarkList(b, spec("state.sqlite", "v1", map[string]string{"connectionString": file}), func() error {
			db, err := sql.Open("sqlite", file+"&_pragma=cache_size(-300000)")
			require.NoError(b, err)
			defer db.Close()
			_, err = db.ExecContext(b.Context(), `WITH RECURSIVE ids(n, id) AS MATERIALIZED (
					SELECT 1, hex(randomblob(18)) UNION ALL SELECT n + 1, hex(randomblob(18)) FROM ids WHERE n < ?)
				INSERT INTO state (key, value, is_binary, etag) SELECT replace(key, 'TEMPLATE', id), value, is_binary, etag FROM ids CROSS JOIN state`, copies)
			return err
		})
	})
	for version, columns := range map[string]string{"v1": "value, isbinary", "v2": "value"} {
		b.Run("PostgreSQL "+version, func(b *testing.B) {
			address := servers.Postgres(b)
			benchmarkList(b, spec("state.postgresql", version, map[string]string{"connectionString": address}), func() error {
				db, err := pgx.Connect(b.Context(), address)
				require.NoError(b, err)
				defer db.Close(b.Context())
				_, err = db.Exec(b.Context(), fmt.Sprintf(`INSERT INTO state (key, %[1]s)
					SELECT replace(key, 'TEMPLATE', md5(n::text)::uuid::text), %[1]s FROM generate_series(1, %d) n, state ORDER BY n; ANALYZE`, columns, copies))
				return err
			})
		})
	}
}

func benchmarkList(b *testing.B, s component.Spec, multiply func() error) {
	b.Helper()
	s.Metadata["actorStateStore"] = "true"
	ctx, block := b.Context(), state.New(state.Options{AppID: "app", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	require.NoError(b, block.Components().Open(ctx, s))
	b.Cleanup(func() { require.NoError(b, block.Components().Close(context.WithoutCancel(ctx), s.Name)) })
	records := record.New(block, workflowType, record.Options{})
	create := func(id string, history ...*protos.HistoryEvent) {
		require.NoError(b, records.Commit(ctx, record.Blank(id), record.Change{History: history}))
	}
	create("TEMPLATE", started("order", 1), raised("a"), raised("b"))
	require.NoError(b, multiply())
	create("rare", started("order", 0), failed())
	_, err := records.List(ctx, record.Query{Reindex: true})
	require.NoError(b, err)

	for name, c := range map[string]struct {
		status protos.OrchestrationStatus
		total  int
	}{"common": {protos.OrchestrationStatus_ORCHESTRATION_STATUS_RUNNING, copies + 1}, "rare": {protos.OrchestrationStatus_ORCHESTRATION_STATUS_FAILED, 1}} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				page, err := records.List(ctx, record.Query{Statuses: []protos.OrchestrationStatus{c.status}, Details: true})
				require.NoError(b, err)
				require.Equal(b, c.total, page.Total)
			}
		})
	}
}
