package app

import (
	"context"
	"net"
	"sync"
	"testing"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/system/goroutine"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// watched runs WatchRestarts until the end of the test, and returns the channel of Restarted.
func watched(t *testing.T, c *Channel, check RestartCheck) <-chan struct{} {
	t.Helper()
	restarted := c.Restarted()
	ctx, stop := context.WithCancel(t.Context())
	var watching sync.WaitGroup
	watching.Go(func() { c.WatchRestarts(ctx, check) })
	t.Cleanup(func() {
		stop()
		watching.Wait()
	})
	return restarted
}

func TestTheProbeNoticesAClosedPort(t *testing.T) {
	t.Parallel()
	restarted := watched(t, channelTo(t, freeAddress(t), Options{}), CheckPort)
	eventually.True(t, func() bool { return goroutine.IsClosed(restarted) }, "a restart is noticed")
}

// A reloader keeps the listening socket, and passes it to the next process.
func TestTheProbeNoticesAPortThatKeepsConnectionsWaiting(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	restarted := watched(t, channelTo(t, l.Addr().String(), Options{}), CheckPort)
	conn, err := l.Accept()
	require.NoError(t, err)
	sent, _ := conn.Read(make([]byte, 1))
	require.Zero(t, sent, "a probe sends nothing that a server would log")
	require.False(t, goroutine.IsClosed(restarted))
	defer time.AfterFunc(2*probeInterval, func() { conn.Close() }).Stop() // the time that the new process takes to start
	eventually.True(t, func() bool { return goroutine.IsClosed(restarted) }, "a restart is noticed")
}

func TestTheEndOfAGRPCAppIsNoticedWithoutACall(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := grpc.NewServer()
	go server.Serve(l)
	defer server.Stop()
	c := channelTo(t, l.Addr().String(), Options{Protocol: GRPC})
	require.NoError(t, new(Gate).Guard(c))
	_, err = Callback(t.Context(), c, runtimev1.AppCallbackClient.ListInputBindings, new(emptypb.Empty))
	require.True(t, Answered(err), err)

	restarted := watched(t, c, CheckCalls)
	server.Stop()
	eventually.True(t, func() bool { return goroutine.IsClosed(restarted) }, "a restart is noticed")
}
