package stores

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func redis(address string) component.Spec {
	return spec("state.redis", "v1", map[string]string{"redisHost": address, "redisPassword": ""})
}

func TestRedis(t *testing.T) {
	t.Parallel()
	s := redis(servers.Redis(t))
	statetest.Run(t, s)
	statetest.RunDurable(t, s)
	runWorkflows(t, s)

	cable := servers.NewCable(t, s.Metadata["redisHost"])
	statetest.RunBatches(t, redis(cable.Address), cable.RoundTrips, 50)
}

func TestRedisQueryNamesTheMissingModule(t *testing.T) {
	t.Parallel()
	_, err := open(t, redis(servers.Redis(t))).Query(t.Context(), "statestore", []byte(`{}`), nil)
	require.Equal(t, "ERR_STATE_QUERY", apierror.From(err).Code)
	require.ErrorContains(t, err, "redis-json")
}

func TestRedisDeleteWithNegativeETag(t *testing.T) {
	t.Parallel()
	b := open(t, redis(servers.Redis(t)))
	remove := state.DeleteRequest{Key: "k", Condition: state.Condition{ETag: "-1"}}
	require.NoError(t, b.Delete(t.Context(), "statestore", remove))
	require.NoError(t, saveText(t, b, "k", "1"))
	var e *apierror.Error
	require.ErrorAs(t, b.Delete(t.Context(), "statestore", remove), &e)
	require.Equal(t, http.StatusConflict, e.HTTP, e.Message)
}

// If the server is down, the error must not say that the etag does not match: the app
// would retry forever.
func TestRedisIsDown(t *testing.T) {
	t.Parallel()
	var b *state.Block
	t.Run("while it is up", func(up *testing.T) {
		s := redis(servers.Redis(up))
		s.Metadata["redisMaxRetries"] = "-1"
		b = open(t, s)
	})
	err := b.Save(t.Context(), "statestore", []state.SaveRequest{{Key: "k", Condition: state.Condition{ETag: "1"}}})
	var e *apierror.Error
	require.ErrorAs(t, err, &e)
	require.Equal(t, http.StatusInternalServerError, e.HTTP, e.Message)
}

// A write with strong consistency returns after the replicas have the value.
func TestRedisReplica(t *testing.T) {
	t.Parallel()
	pair := servers.RedisWithReplica(t)
	b := open(t, redis(pair.Primary))
	for i := range 20 {
		key := fmt.Sprint("k", i)
		err := b.Save(t.Context(), "statestore", []state.SaveRequest{{Key: key, Condition: state.Condition{Consistency: "strong"}}})
		require.NoError(t, err)
		require.Equal(t, ":1", ask(t, pair.Replica, "EXISTS app||"+key))
	}
	testStrong(t, b, "app||", pair)
}

// After a failover, the old primary is a replica that keeps its connections. New ones reach the new primary.
func TestRedisFailover(t *testing.T) {
	t.Parallel()
	before, after := servers.Redis(t), servers.Redis(t)
	var failedOver atomic.Bool
	address := servers.Relay(t, before, func(client, server net.Conn) {
		if failedOver.Load() {
			_ = server.Close()
			var err error
			if server, err = net.Dial("tcp", after); err != nil {
				_ = client.Close()
				return
			}
		}
		for _, pair := range [][2]net.Conn{{client, server}, {server, client}} {
			go func() {
				_, _ = io.Copy(pair[0], pair[1])
				_ = pair[0].Close()
			}()
		}
	})
	b := open(t, redis(address))
	save := func() error { return b.Save(t.Context(), "statestore", []state.SaveRequest{{Key: "k"}}) }
	require.NoError(t, save())

	require.Equal(t, "+OK", ask(t, before, "REPLICAOF 127.0.0.1 1")) // it need not find its primary to refuse writes
	failedOver.Store(true)
	require.ErrorContains(t, save(), "READONLY")
	require.NoError(t, save())
	require.Equal(t, ":1", ask(t, after, "EXISTS app||k"))
}

// ask sends a command to the Redis server and returns the first line of the response.
func ask(t *testing.T, address, command string) string {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	require.NoError(t, err)
	defer conn.Close()
	_, err = fmt.Fprintf(conn, "%s\r\n", command)
	require.NoError(t, err)
	line, err := bufio.NewReader(conn).ReadString('\n')
	require.NoError(t, err)
	return strings.TrimSpace(line)
}

// The store passes its settings for the connection to both clients that it uses.
func TestRedisWithTLSAndPassword(t *testing.T) {
	t.Parallel()
	plain := servers.Redis(t)
	secure, _ := serveRedisTLS(t, plain)
	require.Equal(t, "+OK", ask(t, plain, "ACL SETUSER ada on >secret ~* +@all"))
	settings := map[string]string{
		"redisHost": secure, "redisUsername": "ada", "redisPassword": "secret", "redisDB": "3",
		"enableTLS": "true", "insecureSkipTLSVerify": "true",
	}
	b := open(t, spec("state.redis", "v1", settings))
	require.NoError(t, b.Save(t.Context(), "statestore", []state.SaveRequest{{Key: "k", Value: []byte("1"), JSON: true}}))
	item, err := b.Get(t.Context(), "statestore", state.GetRequest{Key: "k"})
	require.NoError(t, err)
	require.Equal(t, "1", string(item.Data))
	require.Equal(t, "+OK", ask(t, plain, "SWAPDB 0 3"))
	require.Equal(t, ":1", ask(t, plain, "EXISTS app||k"))
}
