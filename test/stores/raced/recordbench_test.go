package raced

import (
	"context"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

var listedInstances = flag.Int("instances", 100_000, "how many instances BenchmarkWorkflowList compares with 10,000")

// BenchmarkWorkflowList measures a page of 100 with its counts. The instances were created one a second. One in a
// hundred has another name, and one has another status.
func BenchmarkWorkflowList(b *testing.B) {
	b.Run("Redis", func(b *testing.B) {
		benchmarkList(b, spec("state.redis", "v1", map[string]string{"redisHost": servers.Redis(b)}))
	})
	b.Run("SQLite", func(b *testing.B) {
		benchmarkList(b, spec("state.sqlite", "v1", map[string]string{"connectionString": unsyncedSQLite(b)}))
	})
	for _, version := range []string{"v1", "v2"} {
		b.Run("PostgreSQL "+version, func(b *testing.B) {
			benchmarkList(b, spec("state.postgresql", version, map[string]string{"connectionString": servers.Postgres(b)}))
		})
	}
}

func benchmarkList(b *testing.B, s component.Spec) {
	b.Helper()
	s.Metadata["actorStateStore"] = "true"
	block := state.New(state.Options{AppID: "app", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	ctx := b.Context()
	require.NoError(b, block.Components().Open(ctx, s))
	b.Cleanup(func() { require.NoError(b, block.Components().Close(context.WithoutCancel(ctx), s.Name)) })
	records := record.New(block, workflowType, record.Options{})
	var keeper errgroup.Group
	keeper.Go(func() error {
		records.KeepIndex(ctx, telemetry.Discard())
		return nil
	})
	b.Cleanup(func() { _ = keeper.Wait() })

	created := 0
	for _, n := range []int{10_000, *listedInstances} {
		var commits errgroup.Group
		commits.SetLimit(64)
		for ; created < n; created++ {
			in, c := record.Blank(fmt.Sprintf("order-%08d", created)), record.Change{Inbox: []*protos.HistoryEvent{started("order", created)}}
			switch created % 100 {
			case 0:
				c.Inbox[0] = started("refund", created)
			case 1:
				c = record.Change{History: append(c.Inbox, failed())}
			}
			commits.Go(func() error { return records.Commit(ctx, in, c) })
		}
		require.NoError(b, commits.Wait())

		for _, c := range []struct {
			filter string
			query  record.Query
			total  int
		}{
			{"none", record.Query{}, n},
			{"status", record.Query{Statuses: []protos.OrchestrationStatus{statusFailed}}, n / 100},
			{"name", record.Query{Name: "refund"}, n / 100},
			{"time", record.Query{CreatedAfter: second(n / 4).Add(-time.Millisecond), CreatedBefore: second(3 * n / 4)}, n / 2},
			{"counts only", record.Query{Limit: 1}, n},
		} {
			c.query.Details = true
			b.Run(fmt.Sprint(n, " ", c.filter), func(b *testing.B) {
				list := func() {
					page, err := records.List(ctx, c.query)
					require.NoError(b, err)
					require.Equal(b, c.total, page.Total)
				}
				list()
				for b.Loop() {
					list()
				}
			})
		}
	}
}
