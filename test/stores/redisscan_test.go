package stores

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const scanInterrupted = "failed over or moved hash slots during the scan"

// beginList reads the first page of keys, and returns a function that requests the second.
func (c client) beginList() (secondPage func() error) {
	c.t.Helper()
	first, err := c.Keys(c.t.Context(), "statestore", state.KeysRequest{Limit: 1})
	require.NoError(c.t, err)
	require.NotEmpty(c.t, first.Token)
	return func() error {
		_, err := c.Keys(c.t.Context(), "statestore", state.KeysRequest{Limit: 1, Token: first.Token})
		return err
	}
}

func TestRedisScanFailsOnAnotherServer(t *testing.T) {
	t.Parallel()
	pair := servers.RedisWithReplica(t)
	keys := saveMany(t, open(t, redis(pair.Primary)), "k", state.Condition{Consistency: "strong"})
	for _, rule := range []string{"+info", "-info"} {
		for _, server := range []string{pair.Primary, pair.Replica} {
			require.Equal(t, "+OK", ask(t, server, "ACL SETUSER default "+rule))
		}
		cable := servers.NewCable(t, pair.Primary)
		c := newClient(t, with(redis(cable.Address), "redisMinRetryInterval", "1ms"))
		secondPage := c.beginList()
		cable.Replug()
		require.NoError(t, secondPage(), "a new connection to the same server, with %s", rule)
		cable.Redirect(pair.Replica)
		cable.Replug()
		require.ErrorContains(t, secondPage(), scanInterrupted, rule)
		require.Subset(t, c.keys(""), keys)

		_, err := c.Keys(t.Context(), "statestore", state.KeysRequest{Limit: 1, Token: "12"})
		require.NoError(t, err, "the token of an older sidecar")
	}
}

func TestRedisScanFailsWhenTheClusterChanges(t *testing.T) {
	t.Parallel()
	pairs, ctx := servers.RedisCluster(t), t.Context()
	c := newClient(t, with(redis(pairs[0].Primary), "redisType", "cluster"))
	keys := saveMany(t, c.Block, "k", state.Condition{Consistency: "strong"})
	secondPage := c.beginList()

	target := redisClient(t, pairs[1].Primary).ClusterMyID(ctx).Val()
	require.Equal(t, "+OK", ask(t, pairs[0].Primary, "CLUSTER SETSLOT 1 MIGRATING "+target))
	require.ErrorContains(t, secondPage(), scanInterrupted)
	require.Equal(t, "+OK", ask(t, pairs[0].Primary, "CLUSTER SETSLOT 1 STABLE"))
	require.NoError(t, secondPage())

	require.Equal(t, "+OK", ask(t, pairs[1].Replica, "CLUSTER FAILOVER TAKEOVER"))
	for _, node := range []string{pairs[0].Primary, pairs[0].Replica, pairs[1].Primary} {
		server := redisClient(t, node)
		eventually.True(t, func() bool {
			slots := server.ClusterSlots(ctx).Val() //nolint:staticcheck // the client routes by this command
			return len(slots) == 2 && slots[1].Nodes[0].Addr == pairs[1].Replica
		}, "the node knows the new primary")
	}
	require.ErrorContains(t, secondPage(), scanInterrupted)
	require.Subset(t, c.keys(""), keys)
}

// The index of workflow instances stores the cursor of its rebuild, which a failover brings to another server.
func TestRedisScanForTheIndexBeginsAgain(t *testing.T) {
	t.Parallel()
	address, ctx := servers.Redis(t), t.Context()
	server := redisClient(t, address)
	records := record.New(open(t, with(redis(address), "actorStateStore", "true")), redisWorkflows, record.Options{})
	ids := strings.Fields("a b c d e f g h")
	for _, id := range ids {
		require.NoError(t, records.Commit(ctx, record.Blank(id), startOfWorkflow()))
	}
	const index = "app||" + redisWorkflows + "||index-"
	require.NoError(t, server.Del(ctx, server.Keys(ctx, index+"*").Val()...).Err())
	require.NoError(t, server.MSet(ctx, index+"v1-sweep", "keys 1023", index+"v1-sweep-server", "another").Err()) // the last bucket
	const logged = 10_000
	require.NoError(t, server.Do(ctx, "config", "set", "slowlog-log-slower-than", 0, "slowlog-max-len", logged).Err())
	eventually.True(t, func() bool {
		_, err := records.List(ctx, record.Query{})
		return err == nil && server.Exists(ctx, index+"v1-sweep", index+"v1-sweep-server").Val() == 0
	}, "the rebuild ends")
	require.ElementsMatch(t, ids, server.HKeys(ctx, index+"v1-entries").Val())

	// The index's verification finds a few missed instances too, so only the commands show what the rebuild has done.
	var commands [][]string
	for _, command := range server.SlowLogGet(ctx, logged).Val() {
		commands = append(commands, command.Args)
	}
	require.Contains(t, commands, []string{"SET", index + "v1-sweep", "keys 0"})
}
