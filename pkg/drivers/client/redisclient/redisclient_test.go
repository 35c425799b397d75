package redisclient

import (
	"maps"
	"net"
	"testing"
	"time"

	"github.com/alicebob/miniredis/v2"
	library "github.com/dapr/components-contrib/common/component/redis"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"
)

func open(t *testing.T, address string, more map[string]string) *Client {
	t.Helper()
	properties := map[string]string{"redisHost": address}
	maps.Copy(properties, more)
	c, err := ForStore(t.Context(), properties)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	return c
}

// Settings of state.redis and lock.redis and configuration.redis and bindings.redis and pubsub.redis: redisHost, redisPort, redisUsername, redisPassword, redisDB.
// Settings of state.redis and lock.redis and configuration.redis and bindings.redis and pubsub.redis: redisMaxRetries, redisMinRetryInterval, redisMaxRetryInterval.
// Settings of state.redis and lock.redis and configuration.redis and bindings.redis and pubsub.redis: dialTimeout, readTimeout, writeTimeout, poolTimeout.
// Settings of state.redis and lock.redis and configuration.redis and bindings.redis and pubsub.redis: poolSize, minIdleConns, maxConnAge, idleTimeout.
func TestSettingsReachThePool(t *testing.T) {
	t.Parallel()
	const password = `a b@c:/"d`
	server := miniredis.RunT(t)
	server.RequireUserAuth("ada", password)
	c := open(t, server.Host(), map[string]string{
		"redisPort": server.Port(), "redisUsername": "ada", "redisPassword": password, "redisDB": "3",
		"redisMaxRetries": "7", "redisMinRetryInterval": "1", "redisMaxRetryInterval": "2s",
		"dialTimeout": "31s", "readTimeout": "32s", "writeTimeout": "33000", "poolTimeout": "34s",
		"poolSize": "5", "minIdleConns": "2", "maxConnAge": "1h", "idleTimeout": "2h",
	})
	require.NoError(t, c.Set(t.Context(), "k", "v", 0).Err())
	require.True(t, server.DB(3).Exists("k"))
	o := c.UniversalClient.(*redis.Client).Options()
	require.Equal(t, []int{7, 5, 2}, []int{o.MaxRetries, o.PoolSize, o.MinIdleConns})
	require.Equal(t,
		[]time.Duration{time.Millisecond, 2 * time.Second, 31 * time.Second, 32 * time.Second, 33 * time.Second, 34 * time.Second, time.Hour, 2 * time.Hour},
		[]time.Duration{o.MinRetryBackoff, o.MaxRetryBackoff, o.DialTimeout, o.ReadTimeout, o.WriteTimeout, o.PoolTimeout, o.ConnMaxLifetime, o.ConnMaxIdleTime})
}

// Settings of state.redis and lock.redis and configuration.redis and bindings.redis and pubsub.redis: redisType.
func TestClusterType(t *testing.T) {
	t.Parallel()
	first, second := miniredis.RunT(t).Addr(), miniredis.RunT(t).Addr()
	require.IsType(t, new(redis.Client), open(t, first, map[string]string{"redisType": "node"}).UniversalClient)
	require.IsType(t, new(redis.ClusterClient), open(t, first, map[string]string{"redisType": "cluster"}).UniversalClient)
	both := open(t, first+", "+second, map[string]string{"redisType": "cluster"})
	require.Equal(t, []string{first, second}, both.UniversalClient.(*redis.ClusterClient).Options().Addrs)
}

// Settings of state.redis and lock.redis: maxRetries, maxRetryBackoff.
func TestRetriesOfARefusedCommand(t *testing.T) {
	t.Parallel()
	c := open(t, miniredis.RunT(t).Addr(), map[string]string{"maxRetries": "5", "maxRetryBackoff": "1000"})
	require.Equal(t, time.Microsecond, c.UniversalClient.(*redis.Client).Options().MinRetryBackoff)
	for operation, want := range map[string]int{"dial": 6, "read": 1} {
		attempts := 0
		require.Error(t, c.WhileRefused(t.Context(), func() error {
			attempts++
			return &net.OpError{Op: operation, Err: net.ErrClosed}
		}))
		require.Equal(t, want, attempts, operation)
	}
}

func TestErrorsDoNotQuoteAPasswordInTheHost(t *testing.T) {
	t.Parallel()
	for _, host := range []string{"rediss://ada:hunter2@127.0.0.1:6380/0", ":hunter2@127.0.0.1", "127.0.0.1:6380,password=hunter2,ssl=True"} {
		_, err := New(t.Context(), map[string]string{"redisHost": host}, library.Settings{})
		require.ErrorContains(t, err, "write only host and port")
		require.NotContains(t, err.Error(), "hunter2")
	}
}

func TestExecReportsARefusedConnection(t *testing.T) {
	t.Parallel()
	server := miniredis.RunT(t)
	server.RequireAuth("new")
	pipe := open(t, server.Addr(), map[string]string{"redisPassword": "old"}).Pipeline()
	first, second := pipe.Get(t.Context(), "a"), pipe.Get(t.Context(), "b")
	Exec(t.Context(), pipe)
	require.ErrorContains(t, first.Err(), "WRONGPASS")
	require.ErrorContains(t, second.Err(), "WRONGPASS")
}
