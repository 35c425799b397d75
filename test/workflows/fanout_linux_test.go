package workflows

import (
	"context"
	"flag"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	componentsv1 "github.com/dapr/dapr/pkg/proto/components/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/drivers/pluggable/pluggabletest"
	"github.com/hyperdapr/dapr/test/helpers/flows"
	"github.com/hyperdapr/dapr/test/helpers/rig"
)

var fanOut = flag.Int("fan-out", 300, "the number of activities in TestFanOutBeyondOneTransaction")

func TestFanOutBeyondOneTransaction(t *testing.T) {
	t.Parallel()
	var g rig.Given
	limitedStore(t, &g, 100)
	s := rig.NewMachine(t).Start("shop", g)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	require.NoError(t, followPlans(s).Run(ctx, "wide", flows.Plan{{FanOut: *fanOut}, {Chain: 1}}))
}

// limitedStore gives a sidecar a pluggable store that allows this many operations in a transaction. The test fails
// if a transaction has more.
func limitedStore(t *testing.T, g *rig.Given, operations int, more ...grpc.UnaryServerInterceptor) {
	t.Helper()
	dir, err := os.MkdirTemp("", "store") //nolint:usetesting // t.TempDir is too long a path for a socket
	require.NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	l, err := net.Listen("unix", filepath.Join(dir, "limited.sock"))
	require.NoError(t, err)
	limit := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		switch req := req.(type) {
		case *componentsv1.MultiMaxSizeRequest:
			return &componentsv1.MultiMaxSizeResponse{MaxSize: int64(operations)}, nil
		case *componentsv1.TransactionalStateRequest:
			if !assert.LessOrEqual(t, len(req.GetOperations()), operations, "operations in a transaction") {
				return nil, status.Error(codes.InvalidArgument, "too many operations")
			}
		}
		return handle(ctx, req)
	}
	server := new(pluggabletest.Component).Server(grpc.ChainUnaryInterceptor(limit), grpc.ChainUnaryInterceptor(more...), grpc.WaitForHandlers(true))
	go server.Serve(l)
	t.Cleanup(server.Stop)
	g.Resources, g.Env = rig.ActorStore("limited", "database", "workflows"), append(g.Env, "DAPR_COMPONENTS_SOCKETS_FOLDER="+dir)
}

// followPlans connects the worker of package flows to a sidecar, and returns a client.
func followPlans(s *rig.Sidecar) flows.Client {
	var worker sync.WaitGroup
	worker.Go(func() { _ = flows.Work(s.T.Context(), s.Conn.Target(), io.Discard) }) // without it, no workflow ends
	s.T.Cleanup(worker.Wait)
	return flows.Client{HTTP: s.Client, Sidecars: []string{"http://127.0.0.1:" + strconv.Itoa(s.HTTPPort)}}
}
