package raced

import (
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const workflowIndex = "app||" + workflowType + "||index-metadata"

// indexedStore is a store of actors on Redis, with the steps of the tests of its index.
type indexedStore struct {
	t       *testing.T
	block   *state.Block
	records *record.Store
	client  *redis.Client
}

func openIndexed(t *testing.T, address string) indexedStore {
	t.Helper()
	client := redis.NewClient(&redis.Options{Addr: address, ReadTimeout: -1})
	t.Cleanup(func() { require.NoError(t, client.Close()) })
	b := open(t, spec("state.redis", "v1", map[string]string{"redisHost": address, "actorStateStore": "true"}))
	return indexedStore{t, b, record.New(b, workflowType, record.Options{}), client}
}

func (s indexedStore) create(id string) *record.Instance {
	in := record.Blank(id)
	require.NoError(s.t, s.records.Commit(s.t.Context(), in, record.Change{History: []*protos.HistoryEvent{started("order", 1)}}))
	return in
}

func (s indexedStore) list(q record.Query) (ids []string) {
	page, err := s.records.List(s.t.Context(), q)
	require.NoError(s.t, err)
	for _, found := range page.Instances {
		ids = append(ids, found.ID)
	}
	return ids
}

func TestWorkflowIndexOnRedis(t *testing.T) {
	t.Parallel()
	for name, address := range map[string]string{"Redis": servers.Redis(t), "embedded Redis": embeddedRedis(t)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, ctx := openIndexed(t, address), t.Context()
			writeAsDapr(t, s.block, workflowType, "a", false, started("order", 1))
			purged := s.create("b")
			s.create("c")
			require.NoError(t, s.records.Purge(ctx, purged))
			require.ElementsMatch(t, []string{"", "a", "c"}, s.client.SMembers(ctx, workflowIndex).Val())
			require.Equal(t, []string{"a", "c"}, s.list(record.Query{}))

			writeAsDapr(t, s.block, workflowType, "d", false, started("order", 1))
			writeAsDapr(t, s.block, workflowType, "e", false, started("order", 1))
			require.Equal(t, []string{"a", "c"}, s.list(record.Query{}), "between two checks, a list reads only the index")
			in, err := s.records.Load(ctx, "d")
			require.NoError(t, err)
			require.NoError(t, s.records.Commit(ctx, in, record.Change{}))
			require.Equal(t, []string{"a", "c", "d"}, s.list(record.Query{}))
			require.Equal(t, []string{"a", "c", "d", "e"}, s.list(record.Query{Reindex: true}))
			require.Equal(t, []string{"a", "c", "d", "e"}, s.list(record.Query{}))

			require.NoError(t, s.client.Del(ctx, workflowIndex).Err())
			s.create("f")
			require.Equal(t, []string{"a", "c", "d", "e", "f"}, s.list(record.Query{}), "a lost index is built again")
			for _, key := range []string{"entries", "lists"} {
				require.NoError(t, s.client.Del(ctx, "app||"+workflowType+"||index-v1-"+key).Err())
				require.Equal(t, []string{"a", "c", "d", "e", "f"}, s.list(record.Query{}), "without its %s", key)
			}
			require.NoError(t, s.client.Del(ctx, "app||"+workflowType+"||c||metadata").Err())
			require.Equal(t, []string{"a", "d", "e", "f"}, s.list(record.Query{}))
			testEvictedKey(t, s)
		})
	}
}

func TestWorkflowListWithoutTheRightToSets(t *testing.T) {
	t.Parallel()
	s, ctx := openIndexed(t, servers.Redis(t)), t.Context()
	require.NoError(t, s.client.Do(ctx, "ACL", "SETUSER", "default", "-@set").Err())
	purged := s.create("a")
	s.create("b")
	require.NoError(t, s.records.Purge(ctx, purged))
	require.Equal(t, []string{"b"}, s.list(record.Query{Reindex: true}))
	require.Zero(t, s.client.Exists(ctx, workflowIndex).Val())

	require.NoError(t, s.client.Do(ctx, "ACL", "SETUSER", "default", "+@set", "-scan").Err())
	require.False(t, openIndexed(t, s.client.Options().Addr).records.Indexed(), "without SCAN, the index could never be built")
}
