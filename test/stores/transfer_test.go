package stores

import (
	"encoding/json"
	"path/filepath"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// Two instances go from store to store. One of them gets an event in each, and so gets hash tags in Redis Cluster.
func TestTransferOfWorkflowsKeepsTheIndexRight(t *testing.T) {
	t.Parallel()
	ctx, postgres := t.Context(), servers.Postgres(t)
	openRecords := func(s component.Spec) (*state.Block, *record.Store) {
		b := open(t, with(s, "actorStateStore", "true"))
		return b, record.New(b, "dapr.internal.default.app.workflow", record.Options{})
	}
	start := func(records *record.Store, id, name string) {
		event := &protos.HistoryEvent{Timestamp: timestamppb.Now(), EventType: &protos.HistoryEvent_ExecutionStarted{
			ExecutionStarted: &protos.ExecutionStartedEvent{Name: name},
		}}
		require.NoError(t, records.Commit(ctx, record.Blank(id), record.Change{History: []*protos.HistoryEvent{event}}))
	}
	count := func(records *record.Store, name string) int {
		page, err := records.List(ctx, record.Query{Name: name})
		require.NoError(t, err)
		return page.Total
	}
	source, first := openRecords(sqlite(filepath.Join(t.TempDir(), "first.db")))
	start(first, "growing", "order")
	start(first, "replaced", "order")
	for i, s := range []component.Spec{
		pgVersion{version: "v1"}.spec(postgres),
		with(redis(servers.RedisCluster(t)[0].Primary), "redisType", "cluster"),
		redis(servers.Redis(t)),
		with(pgVersion{version: "v2"}.spec(postgres), "tablePrefix", "v2_"),
		sqlite(filepath.Join(t.TempDir(), "last.db")),
	} {
		target, records := openRecords(s)
		require.Zero(t, count(records, "")) // This builds the index, which then counts as complete.
		statetest.Move(t, source, target, s.Name)
		require.Equal(t, 2, count(records, "order"), s.LogName())

		if s.Metadata["redisType"] == "" { // In a cluster, this version would have other keys, which the import refuses.
			replaced, err := records.Load(ctx, "replaced")
			require.NoError(t, err)
			require.NoError(t, records.Purge(ctx, replaced))
			start(records, "replaced", "other")
			require.Equal(t, 1, count(records, "other"))
		}
		statetest.Move(t, source, target, s.Name)
		require.Equal(t, 2, count(records, "order"), s.LogName())
		require.Zero(t, count(records, "other"), s.LogName())

		instance, err := records.Load(ctx, "growing")
		require.NoError(t, err)
		require.Len(t, instance.History, i+1)
		event := &protos.HistoryEvent{Timestamp: timestamppb.Now(), EventType: &protos.HistoryEvent_EventRaised{EventRaised: &protos.EventRaisedEvent{Name: "next"}}}
		require.NoError(t, records.Commit(ctx, instance, record.Change{History: []*protos.HistoryEvent{event}}))
		source = target
	}
}

func TestTransferKeepsTheTypesOfValues(t *testing.T) {
	t.Parallel()
	const store, text = "statestore", `{"b":1,  "a":2}`
	ctx, postgres, address := t.Context(), servers.Postgres(t), servers.Redis(t)
	newPostgres := func(table string) *state.Block {
		return open(t, with(pgVersion{version: "v1"}.spec(postgres), "tableName", table))
	}
	matches := func(b *state.Block) int {
		found, err := b.Query(ctx, store, json.RawMessage(`{"filter":{"EQ":{"a":2}}}`), nil)
		require.NoError(t, err)
		return len(found.Items)
	}
	first, second, third := newPostgres("first"), open(t, sqlite(filepath.Join(t.TempDir(), "state.db"))), newPostgres("third")
	require.NoError(t, first.Save(ctx, store, []state.SaveRequest{{Key: "json", Value: []byte(text), JSON: true}, {Key: "bytes", Value: []byte(text)}}))
	statetest.Move(t, first, second, store)
	statetest.Move(t, second, third, store)
	require.Equal(t, 1, matches(third))
	item, err := third.Get(ctx, store, state.GetRequest{Key: "bytes"})
	require.NoError(t, err)
	require.Equal(t, []byte(text), item.Data)

	// Redis records no type, so its values keep their bytes. Its default TTL does not apply, and the keys of other programs stay behind.
	untyped, last, server := open(t, with(with(redis(address), "keyPrefix", "none"), "ttlInSeconds", "600")), newPostgres("last"), redisClient(t, address)
	require.NoError(t, server.LPush(ctx, "queue", "x").Err())
	require.NoError(t, server.HSet(ctx, "session", "user", "x").Err())
	statetest.Move(t, third, untyped, store)
	require.Equal(t, time.Duration(-1), server.TTL(ctx, "json").Val())
	statetest.Move(t, untyped, last, store)
	require.Zero(t, matches(last))
	client{last, t}.want("bytes", text)
}
