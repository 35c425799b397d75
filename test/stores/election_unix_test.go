//go:build unix

package stores

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	goredis "github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
	"go.mongodb.org/mongo-driver/bson"
	"go.mongodb.org/mongo-driver/mongo"
	"go.mongodb.org/mongo-driver/mongo/options"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// suspend stops a server of the test until the test ends. Its kernel still takes connections and bytes.
func suspend(t *testing.T, pid int) {
	t.Helper()
	require.Positive(t, pid)
	require.NoError(t, syscall.Kill(pid, syscall.SIGSTOP))
	t.Cleanup(func() { syscall.Kill(pid, syscall.SIGKILL) })
}

func suspendRedis(t *testing.T, address string) {
	t.Helper()
	pid, err := strconv.Atoi(redisClient(t, address).InfoMap(t.Context(), "server").Item("Server", "process_id"))
	require.NoError(t, err)
	suspend(t, pid)
}

// These databases tell their clients who the primary is.
func TestElectedPrimary(t *testing.T) {
	tier.Second(t, "waits for elections")
	t.Parallel()
	g := together{t: t}
	defer g.all.Wait()
	g.run("Redis Cluster", testHungShard)
	g.run("Redis Sentinel", func(t *testing.T) {
		t.Helper()
		testHungSentinel(t, "node")
	})
	g.run("Redis Sentinel with redisType cluster", func(t *testing.T) {
		t.Helper()
		testHungSentinel(t, "cluster")
	})
	g.run("MongoDB", testMongoDBElections)
}

func testHungShard(t *testing.T) {
	t.Helper()
	pairs := servers.RedisCluster(t)
	var writes []func() error
	for range 4 { // each asks a random node for the slots
		writes = append(writes, writeOf(t, spec("bindings.redis", "v1", map[string]string{"redisHost": pairs[1].Primary, "redisType": "cluster", "readTimeout": "30s"})))
		require.NoError(t, writes[len(writes)-1]())
	}
	owner := pairs[redisClient(t, pairs[0].Primary).ClusterKeySlot(t.Context(), "visits").Val()/8192]
	suspendRedis(t, owner.Primary)
	require.Equal(t, "+OK", ask(t, owner.Replica, "CLUSTER FAILOVER TAKEOVER"))
	g := together{t: t}
	defer g.all.Wait()
	for _, write := range writes {
		g.run("client", func(t *testing.T) {
			t.Helper()
			resumes(t, write, 3)
		})
	}
}

// The Sentinel that the client uses hangs, so that it misses the announcement of a failover.
func testHungSentinel(t *testing.T, redisType string) {
	t.Helper()
	old, next := servers.Redis(t), servers.Redis(t)
	sentinels := []string{servers.RedisSentinel(t, old), servers.RedisSentinel(t, old)}
	write := writeOf(t, spec("state.redis", "v1", map[string]string{
		"redisHost": strings.Join(sentinels, ","), "failover": "true", "sentinelMasterName": "main", "redisType": redisType,
	}))
	require.NoError(t, write())
	used := -1
	eventually.True(t, func() bool {
		used = slices.IndexFunc(sentinels, func(address string) bool {
			return strings.Contains(redisClient(t, address).ClientList(t.Context()).Val(), "sub=2")
		})
		return used >= 0
	}, "the client listens to a Sentinel")
	suspendRedis(t, sentinels[used])

	other := goredis.NewSentinelClient(&goredis.Options{Addr: sentinels[1-used]})
	defer other.Close()
	host, port, _ := net.SplitHostPort(next)
	require.NoError(t, other.Remove(t.Context(), "main").Err())
	require.NoError(t, other.Monitor(t.Context(), "main", host, port, "1").Err())
	require.Equal(t, "+OK", ask(t, old, "REPLICAOF "+host+" "+port))
	resumes(t, write, 8) // the old primary refuses at once, so these take less than callLimit
}

func testMongoDBElections(t *testing.T) {
	t.Helper()
	var hosts []string
	var members bson.A
	var admins []*mongo.Database
	for i := range 3 {
		hosts = append(hosts, servers.MongoDB(t, "--replSet", "tests"))
		members = append(members, bson.M{"_id": i, "host": hosts[i]})
		conn, err := mongo.Connect(t.Context(), options.Client().SetHosts(hosts[i:]).SetDirect(true))
		require.NoError(t, err)
		t.Cleanup(func() { conn.Disconnect(context.WithoutCancel(t.Context())) })
		admins = append(admins, conn.Database("admin"))
	}
	require.NoError(t, admins[0].RunCommand(t.Context(), bson.M{"replSetInitiate": bson.M{"_id": "tests", "members": members}}).Err())
	primaryBut := func(excluded int) (primary int) {
		eventually.True(t, func() bool {
			primary = slices.IndexFunc(admins, func(admin *mongo.Database) bool {
				var hello struct{ IsWritablePrimary bool }
				return (excluded < 0 || admin != admins[excluded]) && admin.RunCommand(t.Context(), bson.M{"hello": 1}).Decode(&hello) == nil && hello.IsWritablePrimary
			})
			return primary >= 0
		}, "the set elects a primary")
		return primary
	}
	first := primaryBut(-1)
	write := writeOf(t, spec("state.mongodb", "v1", map[string]string{"connectionString": fmt.Sprintf("mongodb://%s/?replicaSet=tests", strings.Join(hosts, ","))}))
	require.NoError(t, write())

	require.NoError(t, admins[first].RunCommand(t.Context(), bson.M{"replSetStepDown": 15}).Err())
	second := primaryBut(first)
	resumes(t, write, 1)

	var status struct{ PID int }
	require.NoError(t, admins[second].RunCommand(t.Context(), bson.M{"serverStatus": 1}).Decode(&status))
	suspend(t, status.PID)
	primaryBut(second)
	resumes(t, write, 1)
}
