package local

import (
	"context"
	"fmt"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
)

// Scheduler connects to the scheduler of the local service, which has schedulerapi.Admin, until stop is called.
// It starts the service if necessary: program is the control plane's executable, and env its environment.
func Scheduler(ctx context.Context, l layout.Layout, program string, env []string) (conn *grpc.ClientConn, stop func(), err error) {
	start := func(ctx context.Context) error { return startHosting(ctx, l, program, env) }
	if err := start(ctx); err != nil { // gRPC would bury the reason in its own words
		return nil, nil, fmt.Errorf("start the local service: %w", err)
	}
	if conn, err = localservice.Dial(l.LocalService(), localservice.Scheduler, start); err != nil {
		return nil, nil, err
	}
	return conn, func() { conn.Close() }, nil
}
