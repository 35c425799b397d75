package raced

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/fenced"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestActorsAndWorkflowsOnRedisWithShards(t *testing.T) {
	t.Parallel()
	for name, start := range map[string]func(*testing.T) map[string]string{
		"cluster": func(t *testing.T) map[string]string {
			t.Helper()
			return map[string]string{"redisHost": servers.RedisCluster(t)[0].Primary, "redisType": "cluster"}
		},
		"encrypted cluster": func(t *testing.T) map[string]string {
			t.Helper()
			return map[string]string{
				"redisHost": servers.RedisCluster(t)[0].Primary, "redisType": "cluster", "encryptActorState": "true", "primaryEncryptionKey": "00112233445566778899aabbccddeeff",
			}
		},
		"proxy": func(t *testing.T) map[string]string {
			t.Helper()
			address := servers.RedisBehindProxy(t)
			client := redis.NewClient(&redis.Options{Addr: address})
			defer client.Close()
			require.NoError(t, client.Do(t.Context(), "ACL", "SETUSER", "app", "on", ">secret", "~app||*", "+@all", "-@dangerous").Err())
			return map[string]string{"redisHost": address, "redisUsername": "app", "redisPassword": "secret", "ttlInSeconds": "3600"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			metadata := start(t)
			metadata["actorStateStore"] = "true"
			store := spec("state.redis", "v1", metadata)
			store.SecretKeys = map[string]string{"primaryEncryptionKey": "key"}
			b := open(t, store)
			t.Run("keys in several slots", func(t *testing.T) { testKeysInSeveralSlots(t, b) })
			t.Run("a late claim", func(t *testing.T) { testLateClaim(t, b) })
			t.Run("an actor's transaction is interrupted", func(t *testing.T) { testInterruptedTransaction(t, b) })
			t.Run("odd transactions", func(t *testing.T) { testOddTransactions(t, b) })
			t.Run("list", func(t *testing.T) { testListOfRecords(t, b) })
			t.Run("Dapr's rows", func(t *testing.T) { testRowsOfDapr(t, b) })
			t.Run("the move of Dapr's rows is interrupted", func(t *testing.T) { testInterruptedMove(t, b) })
			t.Run("random commits", func(t *testing.T) { testRandomCommits(t, b, 0, map[string]int{}) })
			t.Run("racing owners", func(t *testing.T) { testRacingOwners(t, b) })
		})
	}
}

// stalling is the store of a host that gets some writes through. Its further ones fail, and stay on their way.
type stalling struct {
	*state.Block
	maxOperations int

	mu   sync.Mutex
	left int
	late []func()
}

func (s *stalling) ActorStore() (state.ActorStore, error) {
	store, err := s.Block.ActorStore()
	store.MaxOperations = s.maxOperations
	return store, err
}

func (s *stalling) TransactActorKeys(ctx context.Context, actorType, id string, operations []state.Operation) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.left > 0 {
		s.left--
		return s.Block.TransactActorKeys(ctx, actorType, id, operations)
	}
	s.late = append(s.late, func() { _ = s.Block.TransactActorKeys(context.WithoutCancel(ctx), actorType, id, operations) })
	return errNoResponse
}

func (s *stalling) deliver() {
	for _, write := range s.late {
		write()
	}
}

// stallAtEveryWrite calls round with 0, 1, 2 and more writes that may get through, until the round reports that its host
// has not stalled. It fails unless at least minWrites rounds have stalled.
func stallAtEveryWrite(t *testing.T, minWrites int, round func(writes int) (stalled bool)) {
	t.Helper()
	writes := 0
	for round(writes) {
		writes++
	}
	require.GreaterOrEqual(t, writes, minWrites, "too few writes have stalled")
}

func keysOf(t *testing.T, b *state.Block, actorType, id string) (keys []string) {
	t.Helper()
	for r, more := (state.KeysRequest{Limit: 1000}), true; more; more = r.Token != "" {
		page, err := b.ListActorKeys(t.Context(), actorType, id, r)
		require.NoError(t, err)
		keys, r.Token = append(keys, page.Keys...), page.Token
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// The host stalls at each write of a transaction in turn. Then it goes on, or ends the activation, or is cut off. In
// the last case its successors stall too, each one write later, and all of these hosts wake up at the end.
func testInterruptedTransaction(t *testing.T, b *state.Block) {
	t.Helper()
	ctx := t.Context()
	for _, then := range []string{"cut", "resume", "release"} {
		stallAtEveryWrite(t, 6, func(writes int) bool {
			id := fmt.Sprint(then, writes, "\xff")
			for _, o := range append(both(1), state.Operation{Type: "upsert", SaveRequest: state.SaveRequest{Key: "gone", Value: []byte("1")}}) {
				require.NoError(t, b.TransactActorKeys(ctx, "counter", id, []state.Operation{o})) // as Dapr has left it
			}
			host := &stalling{Block: b, left: writes}
			active := fenced.New(host).Activate("counter", id, placed)
			want := []int{2, 2, 0}
			err := active.Transact(ctx, append(both(2), state.Operation{Type: "delete", SaveRequest: state.SaveRequest{Key: "gone"}}))
			if err != nil {
				want = []int{1, 1, 1}
			}
			interrupted := len(host.late) > 0
			requireValues := func(get func(key string) (state.Item, error)) {
				t.Helper()
				for i, key := range []string{"left", "right", "gone"} {
					item, err := get(key)
					require.NoError(t, err)
					require.Equal(t, want[i], number(item), "%s of %s", key, id)
				}
			}
			requireValues(func(key string) (state.Item, error) { return fenced.New(b).Get(ctx, "counter", id, key) })

			hosts, activations := []*stalling{host}, []*fenced.State{active}
			switch then {
			case "resume":
				host.left = 1000
			case "release":
				host.left = 1000
				require.NoError(t, active.Release(ctx))
				require.Equal(t, want[0], stored(t, b, id), "a deactivation finishes the transaction")
				active = fenced.New(b).Activate("counter", id, placed)
			default:
				stallAtEveryWrite(t, 2, func(left int) bool {
					next := &stalling{Block: b, left: left}
					successor := fenced.New(next).Activate("counter", id, placed)
					_, _ = successor.Get(ctx, "left")
					hosts, activations = append(hosts, next), append(activations, successor)
					requireValues(func(key string) (state.Item, error) { return fenced.New(b).Get(ctx, "counter", id, key) })
					return len(next.late) > 0
				})
				active = fenced.New(b).Activate("counter", id, placed)
			}
			requireValues(func(key string) (state.Item, error) { return active.Get(ctx, key) })
			require.Equal(t, want[0], stored(t, b, id), "the values have Dapr's keys")
			require.NoError(t, active.Transact(ctx, both(3)))
			require.NoError(t, active.Release(ctx))
			require.Subset(t, []string{"gone", "left", "right"}, keysOf(t, b, "counter", id), "journal and owner keys are deleted")
			for i, host := range hosts {
				host.deliver()
				host.left = 1000
				require.NoError(t, activations[i].Release(ctx))
			}
			require.Equal(t, 3, stored(t, b, id), "a late write of %s has passed the fence", id)
			return interrupted
		})
	}
}

func testOddTransactions(t *testing.T, b *state.Block) {
	t.Helper()
	ctx := t.Context()
	keys := []string{"a", "b", "c}", "{}d", "{e", "{t}f", "{t}g", "\xff\x00"}
	for _, id := range []string{"odd", "odd{", "odd}", "odd{}"} {
		active := fenced.New(b).Activate("counter", id, placed)
		var operations []state.Operation
		for _, key := range keys {
			for _, value := range []string{"replaced", key} {
				operations = append(operations, state.Operation{Type: "upsert", SaveRequest: state.SaveRequest{Key: key, Value: []byte(value)}})
			}
		}
		require.NoError(t, active.Transact(ctx, operations))

		wrong := both(1)
		wrong[1].Metadata = map[string]string{"ttlInSeconds": "soon"}
		require.ErrorIs(t, active.Transact(ctx, wrong), fenced.ErrInvalid)
		require.Zero(t, stored(t, b, id))
		for _, key := range keys {
			item, err := b.GetActorKey(ctx, "counter", id, key)
			require.NoError(t, err)
			require.Equal(t, key, string(item.Data))
		}
		require.NoError(t, active.Release(ctx))
		require.ElementsMatch(t, keys, keysOf(t, b, "counter", id))
	}
}

// The first commit of an instance that Dapr wrote stalls at each of its writes in turn.
func testInterruptedMove(t *testing.T, b *state.Block) {
	t.Helper()
	ctx, records := t.Context(), record.New(b, workflowType, record.Options{})
	events := []*protos.HistoryEvent{started("order", 1), raised("a"), raised("b"), raised("c")}
	change := record.Change{History: []*protos.HistoryEvent{raised("d")}}
	load := func(id string, length int) *record.Instance {
		t.Helper()
		in, err := records.Load(ctx, id)
		require.NoError(t, err)
		require.Len(t, in.History, length)
		require.Equal(t, "c", in.History[3].GetEventRaised().GetName())
		require.Equal(t, "packing", in.CustomStatus.GetValue())
		return in
	}
	stallAtEveryWrite(t, 8, func(writes int) bool {
		id, length := fmt.Sprint("moved", writes), len(events)
		writeAsDapr(t, b, workflowType, id, false, events...)
		host := &stalling{Block: b, left: writes, maxOperations: 3}
		err := record.New(host, workflowType, record.Options{}).Commit(ctx, load(id, length), change)
		interrupted := err != nil
		if interrupted {
			require.ErrorIs(t, err, errNoResponse)
		} else {
			length++
		}
		in := load(id, length)
		if writes%2 == 0 {
			require.NoError(t, records.Commit(ctx, in, change))
			host.deliver()
			in = load(id, length+1)
			require.True(t, in.BegunByDapr())
			untagged := slices.DeleteFunc(keysOf(t, b, workflowType, id), func(key string) bool { return strings.HasSuffix(key, "}") })
			require.Equal(t, []string{"metadata"}, untagged)
		}
		require.NoError(t, records.Purge(ctx, in))
		require.Empty(t, keysOf(t, b, workflowType, id))
		return interrupted
	})
}
