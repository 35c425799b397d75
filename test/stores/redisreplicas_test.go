package stores

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	contriblock "github.com/dapr/components-contrib/lock"
	goredis "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/lock"
	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func redisClient(t *testing.T, address string) *goredis.Client {
	t.Helper()
	client := goredis.NewClient(&goredis.Options{Addr: address, Protocol: 2, ReadTimeout: -1})
	t.Cleanup(func() { client.Close() })
	return client
}

func withSentinel(t *testing.T, primary string) component.Spec {
	t.Helper()
	return spec("state.redis", "v1", map[string]string{"redisHost": servers.RedisSentinel(t, primary), "failover": "true", "sentinelMasterName": "main"})
}

func TestRedisSentinel(t *testing.T) {
	t.Parallel()
	pair := servers.RedisWithReplica(t)
	s := withSentinel(t, pair.Primary)
	statetest.Run(t, s)
	statetest.RunDurable(t, s)
	testStrong(t, open(t, s), "app||", pair)
}

func TestRedisCluster(t *testing.T) {
	t.Parallel()
	pairs := servers.RedisCluster(t)
	const prefix, slot = "{b}", 3300 // of the first primary
	s := spec("state.redis", "v1", map[string]string{"redisHost": pairs[0].Primary + "," + pairs[1].Primary, "redisType": "cluster", "keyPrefix": prefix})
	statetest.Run(t, s)
	statetest.RunDurable(t, s)
	b, ctx := open(t, s), t.Context()
	from, to := redisClient(t, pairs[0].Primary), redisClient(t, pairs[1].Primary)

	t.Run("bulk requests reach both servers", func(t *testing.T) {
		b := open(t, spec("state.redis", "v1", map[string]string{"redisHost": pairs[0].Primary + ", " + pairs[1].Primary, "redisType": "cluster"}))
		for _, consistency := range []string{"eventual", "strong"} {
			keys := saveMany(t, b, consistency, state.Condition{Consistency: consistency, Concurrency: "first-write"})
			var listed []string
			for r, more := (state.KeysRequest{Prefix: consistency, Limit: 7}), true; more; more = r.Token != "" {
				page, err := b.Keys(ctx, "statestore", r)
				require.NoError(t, err)
				listed, r.Token = append(listed, page.Keys...), page.Token
			}
			require.Subset(t, listed, keys)
		}
	})

	t.Run("the configuration store sees the changes on both servers", func(t *testing.T) { testWatchCluster(t, pairs) })

	t.Run("redisType node fails at once, and names the setting", func(t *testing.T) {
		const hint = "set redisType to cluster"
		b := open(t, with(redis(pairs[0].Primary), "keyPrefix", "{a}")) // of the second primary
		for _, c := range []state.Condition{{}, {Concurrency: "first-write", Consistency: "strong"}} {
			require.ErrorContains(t, b.Save(ctx, "statestore", []state.SaveRequest{upsert("k", c).SaveRequest}), hint)
		}
		_, err := b.Get(ctx, "statestore", state.GetRequest{Key: "k"})
		require.ErrorContains(t, err, hint)
		require.NotContains(t, err.Error(), "no response within")
	})

	t.Run("a transaction in two slots changes nothing", func(t *testing.T) {
		b := open(t, spec("state.redis", "v1", map[string]string{"redisHost": pairs[0].Primary, "redisType": "cluster"}))
		for _, consistency := range []string{"eventual", "strong"} {
			c := state.Condition{Consistency: consistency}
			err := b.Transact(ctx, "statestore", []state.Operation{upsert("{a}", c), upsert("{b}", c)}, nil)
			requireStatus(t, err, http.StatusBadRequest)
			require.ErrorContains(t, err, "must be in the same hash slot")
			require.Empty(t, readText(t, b, "{a}")+readText(t, b, "{b}"))
		}
	})

	t.Run("writes follow a slot to another server", func(t *testing.T) {
		require.NoError(t, from.FlushAll(ctx).Err())
		id, err := to.ClusterMyID(ctx).Result()
		require.NoError(t, err)
		require.NoError(t, to.Do(ctx, "cluster", "setslot", slot, "node", id).Err())
		require.NoError(t, from.Do(ctx, "cluster", "setslot", slot, "node", id).Err())
		require.NoError(t, b.Save(ctx, "statestore", []state.SaveRequest{upsert("moved", state.Condition{Consistency: "strong", Concurrency: "first-write"}).SaveRequest}))
		require.Equal(t, int64(1), to.Exists(ctx, prefix+"||moved").Val())
	})

	testStrong(t, b, prefix+"||", pairs[1])
}

// One of two replicas ends. The other one is enough.
func TestRedisLosesOneReplica(t *testing.T) {
	t.Parallel()
	pair, second := servers.RedisWithReplica(t), servers.Redis(t)
	require.Equal(t, "+OK", ask(t, second, "REPLICAOF "+strings.Replace(pair.Primary, ":", " ", 1)))
	replicas := func(count int) func() bool {
		client := redisClient(t, pair.Primary)
		return func() bool {
			return strings.Count(client.Info(t.Context(), "replication").Val(), "state=online") == count
		}
	}
	eventually.True(t, replicas(2), "both replicas are in sync")
	b := open(t, redis(pair.Primary))
	require.Equal(t, "+OK", ask(t, second, "REPLICAOF NO ONE"))
	eventually.True(t, replicas(1), "one replica has left")
	require.NoError(t, b.Save(t.Context(), "statestore", []state.SaveRequest{upsert("k", state.Condition{Consistency: "strong"}).SaveRequest}))
}

// A backup asks for the data as a replica does, and then leaves.
func TestRedisBackupIsNoReplica(t *testing.T) {
	t.Parallel()
	address := servers.Redis(t)
	client := redisClient(t, address)
	require.NoError(t, client.ConfigSet(t.Context(), "repl-diskless-sync", "yes").Err())
	require.NoError(t, client.ConfigSet(t.Context(), "repl-diskless-sync-delay", "600").Err())
	backup, err := net.Dial("tcp", address)
	require.NoError(t, err)
	defer backup.Close()
	fmt.Fprint(backup, "REPLCONF capa eof\r\n")
	_, err = backup.Read(make([]byte, 100))
	require.NoError(t, err)
	fmt.Fprint(backup, "SYNC\r\n")
	eventually.True(t, func() bool {
		return strings.Contains(client.Info(t.Context(), "replication").Val(), "state=wait_bgsave")
	}, "the backup waits")
	b := open(t, redis(address))
	require.NoError(t, b.Save(t.Context(), "statestore", []state.SaveRequest{upsert("k", state.Condition{Consistency: "strong"}).SaveRequest}))
}

func upsert(key string, c state.Condition) state.Operation {
	return state.Operation{Type: "upsert", SaveRequest: state.SaveRequest{Key: key, Value: []byte("1"), JSON: true, Condition: c}}
}

func requireStatus(t *testing.T, err error, status int) {
	t.Helper()
	var e *apierror.Error
	require.ErrorAs(t, err, &e)
	require.Equal(t, status, e.HTTP, e.Message)
}

// testStrong checks that a write with strong consistency succeeds if and only if the replica has it. It ends the replica.
func testStrong(t *testing.T, b *state.Block, prefix string, pair servers.RedisPair) {
	t.Helper()
	ctx, replica := t.Context(), redisClient(t, pair.Replica)
	strong := state.Condition{Consistency: "strong"}
	create := state.Condition{Consistency: "strong", Concurrency: "first-write"}
	writes := []struct {
		write func(key string) error
		saves bool
	}{
		{func(key string) error {
			return b.Save(ctx, "statestore", []state.SaveRequest{upsert(key, create).SaveRequest})
		}, true},
		{func(key string) error {
			return b.Delete(ctx, "statestore", state.DeleteRequest{Key: key, Condition: strong})
		}, false},
		{func(key string) error {
			return b.Transact(ctx, "statestore", []state.Operation{upsert(key, strong)}, nil)
		}, true},
	}
	for _, w := range writes {
		require.NoError(t, w.write("strong"))
		keys, err := replica.Keys(ctx, prefix+"strong").Result() // a replica of a cluster would redirect a read of the key
		require.NoError(t, err)
		require.Equal(t, w.saves, len(keys) == 1)
	}
	conn, err := net.Dial("tcp", pair.Replica)
	require.NoError(t, err)
	defer conn.Close()
	fmt.Fprint(conn, "SHUTDOWN NOSAVE\r\n")
	_, _ = io.Copy(io.Discard, conn) // until it has ended
	for _, w := range writes {
		err := w.write("alone")
		requireStatus(t, err, http.StatusInternalServerError)
		require.ErrorContains(t, err, "0 of 1 have confirmed it")
	}
	require.NoError(t, saveText(t, b, "eventual", "1"))
}

// loser is a relay to a Redis server that can lose a response.
type loser struct {
	address string
	word    atomic.Pointer[string]
}

// lose makes the relay close the connection when the server responds to the next command with the word.
func (l *loser) lose(word string) { l.word.Store(&word) }

func newLoser(t *testing.T, server string) *loser {
	t.Helper()
	l := new(loser)
	l.address = servers.Relay(t, server, func(client, server net.Conn) {
		var lost atomic.Bool
		pass := func(to, from net.Conn, passes func([]byte) bool) {
			defer to.Close()
			buf := make([]byte, 64<<10)
			for {
				n, err := from.Read(buf)
				if err != nil || !passes(buf[:n]) {
					return
				}
				if _, err := to.Write(buf[:n]); err != nil {
					return
				}
			}
		}
		go pass(server, client, func(command []byte) bool {
			if word := l.word.Load(); word != nil && bytes.Contains(command, []byte(*word)) && l.word.CompareAndSwap(word, nil) {
				lost.Store(true)
			}
			return true
		})
		go pass(client, server, func([]byte) bool { return !lost.Load() })
	})
	return l
}

// If the response to a write is lost, the app must not hear that it has failed for good: it would apply its change twice.
func TestRedisWriteWithLostAnswer(t *testing.T) {
	t.Parallel()
	for name, setup := range map[string]func(*testing.T) (*loser, component.Spec){
		"one server": func(t *testing.T) (*loser, component.Spec) {
			t.Helper()
			l := newLoser(t, servers.Redis(t))
			return l, redis(l.address)
		},
		"Sentinel": func(t *testing.T) (*loser, component.Spec) {
			t.Helper()
			l := newLoser(t, servers.Redis(t))
			return l, withSentinel(t, l.address)
		},
		"cluster": func(t *testing.T) (*loser, component.Spec) {
			t.Helper()
			pairs := servers.RedisCluster(t)
			l := newLoser(t, pairs[0].Primary)
			_, port, _ := net.SplitHostPort(l.address)
			require.NoError(t, redisClient(t, pairs[0].Primary).ConfigSet(t.Context(), "cluster-announce-port", port).Err())
			// After a lost connection, the store asks any node for the slots, and must not learn a way around the relay.
			for _, node := range []string{pairs[0].Primary, pairs[0].Replica, pairs[1].Primary, pairs[1].Replica} {
				client := redisClient(t, node)
				eventually.True(t, func() bool { return strings.Contains(fmt.Sprint(client.ClusterSlots(t.Context()).Val()), l.address) }, "each node names the relay") //nolint:staticcheck // the client uses this command
			}
			return l, spec("state.redis", "v1", map[string]string{"redisHost": l.address, "redisType": "cluster", "keyPrefix": "{b}"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l, s := setup(t)
			b := open(t, s)
			require.NoError(t, saveText(t, b, "old", "0"))
			for key, c := range map[string]state.Condition{
				"old": {ETag: "1"}, "new": {Concurrency: "first-write"}, "strong": {Concurrency: "first-write", Consistency: "strong"},
			} {
				l.lose("||" + key)
				requireStatus(t, b.Save(t.Context(), "statestore", []state.SaveRequest{upsert(key, c).SaveRequest}), http.StatusInternalServerError)
				require.Equal(t, "1", readText(t, b, key))
			}
			saveMany(t, b, "known", state.Condition{}) // so that the server has the script
			create := state.Condition{Concurrency: "first-write"}
			l.lose("||first")
			err := b.Save(t.Context(), "statestore", []state.SaveRequest{upsert("first", create).SaveRequest, upsert("second", state.Condition{}).SaveRequest})
			requireStatus(t, err, http.StatusInternalServerError)
			require.Equal(t, "1", readText(t, b, "first"))
		})
	}
}

// Settings of state.redis: readTimeout.
func TestRedisReadTimeout(t *testing.T) {
	t.Parallel()
	f := newFreezer(t, servers.Redis(t))
	s := redis(f.address)
	s.Metadata["readTimeout"] = "2s"
	b := open(t, s)
	f.frozen.Store(true)
	errs := make(chan error)
	go func() { errs <- saveText(t, b, "k", "1") }()
	_, err := b.Get(t.Context(), "statestore", state.GetRequest{Key: "k"})
	for _, err := range []error{err, <-errs} {
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NotContains(t, err.Error(), "no response within", "that is the time limit of all components")
	}
}

func TestRedisLock(t *testing.T) {
	t.Parallel()
	l, ctx := newLoser(t, servers.Redis(t)), t.Context()
	for name, s := range map[string]component.Spec{"one server": redis(l.address), "Sentinel": withSentinel(t, l.address)} {
		t.Run(name, func(t *testing.T) {
			s.Name, s.Type = "locks", "lock.redis"
			b := lock.New(lock.Options{AppID: name, Rules: statetest.Patient(t), Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
			require.NoError(t, b.Components().Open(ctx, s))
			defer func() { require.NoError(t, b.Components().Close(ctx, "locks")) }()
			unlock := func(resource, owner string, want contriblock.Status) {
				t.Helper()
				status, err := b.Unlock(ctx, "locks", resource, owner)
				require.NoError(t, err)
				require.Equal(t, want, status, "%.50q, %.50q", resource, owner)
			}

			names := []string{"n", "N", "n ", "n*", "n?", "[n]", "n%", "n\x00", "n\r\nPING\r\n", "n\xff", "{n}", `n"'`, "1", "1.0", strings.Repeat("n", 100_000)}
			for _, n := range names {
				taken, err := b.TryLock(ctx, "locks", n, n, 600)
				require.NoError(t, err)
				require.True(t, taken, "%.50q", n)
			}
			for i, n := range names {
				unlock(n, names[(i+1)%len(names)], contriblock.LockBelongsToOthers)
				unlock(n, n, contriblock.Success)
			}

			l.lose("till")
			_, err := b.TryLock(ctx, "locks", "till", "ann", 600)
			require.Error(t, err, "the owner must not hear that somebody else has the lock")
			unlock("till", "bob", contriblock.LockBelongsToOthers)
			l.lose("till")
			_, err = b.Unlock(ctx, "locks", "till", "ann")
			require.Error(t, err, "the owner must not hear that the lock had expired")
			unlock("till", "ann", contriblock.LockDoesNotExist)
		})
	}
}
