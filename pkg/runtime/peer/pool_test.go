package peer

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/pkg/runtime/peer/direct"
)

func TestDroppedConnectionStaysOpenForRunningCalls(t *testing.T) {
	dialled := 0
	p := pool{dial: func(t Target) (*conn, error) {
		dialled++
		c, err := grpc.NewClient(t.Address, grpc.WithTransportCredentials(insecure.NewCredentials()))
		return &conn{ClientConn: c, direct: new(direct.Client)}, err
	}}
	defer p.close()
	target := Target{Address: "127.0.0.1:1", AppID: "a"}
	old, err := p.get(target)
	require.NoError(t, err)
	p.drop(target)
	require.NotEqual(t, connectivity.Shutdown, old.GetState(), "a call still uses it")

	now, err := p.get(target)
	require.NoError(t, err)
	require.NotSame(t, old, now)
	require.Equal(t, 2, dialled)
	old.release()
	require.Equal(t, connectivity.Shutdown, old.GetState())
	require.NotEqual(t, connectivity.Shutdown, now.GetState())
	now.release()
	p.drop(target)
	require.Equal(t, connectivity.Shutdown, now.GetState())
	p.drop(target) // it is not in the pool
}

func TestOnlyAnUnusedConnectionIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := NewClient(ClientOptions{})
		defer client.Close()
		target := Target{Address: "127.0.0.1:1", AppID: "a"}
		c, err := client.pool.get(target)
		require.NoError(t, err)
		time.Sleep(time.Hour)
		c.release()
		time.Sleep(4 * time.Minute)
		require.NotEqual(t, connectivity.Shutdown, c.GetState())
		time.Sleep(2 * time.Minute)
		require.Equal(t, connectivity.Shutdown, c.GetState())

		next, err := client.pool.get(target)
		require.NoError(t, err)
		defer next.release()
		require.NotSame(t, c, next)
	})
}
