package flows

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/client"
	"github.com/dapr/durabletask-go/task"
	"github.com/dapr/kit/logger"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
)

// Dial returns a connection to the gRPC API of a sidecar. It notices soon when the sidecar has started again.
func Dial(address string) (*grpc.ClientConn, error) {
	return grpc.NewClient(address,
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(64<<20)),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.5, MaxDelay: 300 * time.Millisecond}, MinConnectTimeout: time.Minute,
		}),
		// A worker says hello before each new stream. If that call fails, it pauses for up to 15 s.
		grpc.WithUnaryInterceptor(func(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
			if method == protos.TaskHubSidecarService_Hello_FullMethodName {
				options = append(options, grpc.WaitForReady(true))
			}
			return invoke(ctx, method, req, reply, conn, options...)
		}))
}

// Work is the Go SDK's worker for the sidecar at the address, until ctx ends. It waits for the sidecar to start.
func Work(ctx context.Context, address string, log io.Writer) error {
	return workWith(ctx, address, log, work)
}

// Fail is Work for an app that has not finished its start, so that every activity fails.
func Fail(ctx context.Context, address string, log io.Writer) error {
	return workWith(ctx, address, log, func(task.ActivityContext) (any, error) { return nil, errors.New("the app has not started") })
}

func workWith(ctx context.Context, address string, log io.Writer, activity task.Activity) error {
	registry, err := registryWith(activity)
	if err != nil {
		return err
	}
	conn, err := Dial(address)
	if err != nil {
		return err
	}
	defer conn.Close()
	l := logger.NewLogger("worker of " + address)
	l.SetOutput(log)
	if err := client.NewTaskHubGrpcClient(conn, l).StartWorkItemListener(ctx, registry); err != nil {
		return err
	}
	<-ctx.Done()
	return nil
}
