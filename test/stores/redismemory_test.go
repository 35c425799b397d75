package stores

import (
	"strings"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const redisWorkflows = "dapr.internal.default.app.workflow"

func startOfWorkflow() record.Change {
	started := &protos.HistoryEvent_ExecutionStarted{ExecutionStarted: &protos.ExecutionStartedEvent{Name: "order"}}
	return record.Change{History: []*protos.HistoryEvent{{Timestamp: timestamppb.Now(), EventType: started}}}
}

func TestFullRedisTakesOnlyWhatFreesMemory(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(testing.TB) string{"one server": servers.Redis, "shards": servers.RedisBehindProxy} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			address, ctx := start(t), t.Context()
			s := with(with(redis(address), "actorStateStore", "true"), "keyPrefix", "{app}")
			c, large := newClient(t, s), strings.Repeat("x", 1000)
			require.NoError(t, c.save(bytesValue("large", large), bytesValue("small", "1")))
			require.NoError(t, record.New(c.Block, redisWorkflows, record.Options{}).Commit(ctx, record.Blank("old"), startOfWorkflow()))
			require.Equal(t, "+OK", ask(t, address, "CONFIG SET maxmemory 1"))

			c = newClient(t, s) // A sidecar may start while the server is full.
			records := record.New(c.Block, redisWorkflows, record.Options{})
			var none state.Condition
			add := upsertOf(bytesValue("new", large), none)
			require.ErrorContains(t, c.save(add.SaveRequest), "OOM")
			require.ErrorContains(t, c.save(add.SaveRequest, bytesValue("other", "1")), "OOM")
			require.ErrorContains(t, c.transact(deleteOf("missing", none), add), "OOM")
			require.ErrorContains(t, c.transact(deleteOf("small", none), add), "OOM")
			require.ErrorContains(t, records.Commit(ctx, record.Blank("new"), startOfWorkflow()), "OOM")
			require.ElementsMatch(t, []string{"large", "small"}, c.keys(""))

			require.NoError(t, c.transact(upsertOf(bytesValue("small", "22"), none), deleteOf("large", none)))
			c.want("small", "22")
			require.NoError(t, c.Delete(ctx, "statestore", state.DeleteRequest{Key: "small"}))
			require.Empty(t, c.keys(""))
			old, err := records.Load(ctx, "old")
			require.NoError(t, err)
			require.NoError(t, records.Purge(ctx, old))
			require.Empty(t, redisClient(t, address).Keys(ctx, "*||old||*").Val())
		})
	}
}
