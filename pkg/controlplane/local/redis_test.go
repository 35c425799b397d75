package local

import (
	"log/slog"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/local/embeddedredis"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func openRedis(t *testing.T, file string) *redis.Client {
	t.Helper()
	port := servers.FreePortNumber(t)
	r, err := startRedis(file, port, slog.New(slog.DiscardHandler), embeddedredis.Options{})
	require.NoError(t, err)
	c := redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + strconv.Itoa(port), ReadTimeout: patience})
	t.Cleanup(func() {
		require.NoError(t, c.Close())
		require.NoError(t, r.close())
	})
	return c
}

func TestRedisPort(t *testing.T) {
	port, log := servers.FreePortNumber(t), slog.New(slog.DiscardHandler)
	r, err := startRedis(filepath.Join(t.TempDir(), "journal"), port, log, embeddedredis.Options{})
	require.NoError(t, err)
	eventually.True(t, func() bool { return localservice.ProbeRedis(port) == localservice.StandInRedis }, "it is known as an embedded Redis")
	_, err = startRedis(filepath.Join(t.TempDir(), "journal"), port, log, embeddedredis.Options{})
	require.ErrorIs(t, err, freeport.ErrInUse)
	require.NoError(t, r.close())
	require.Equal(t, localservice.NoRedis, localservice.ProbeRedis(port))
}
