package simulation

import (
	"context"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend"
	"github.com/dapr/durabletask-go/client"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/test/helpers/sdkmock"
)

// worker is the workflow worker in one process of a pod's app.
type worker struct {
	*pod
	// stopped is closed at the end of the process.
	stopped <-chan struct{}
}

// startWorker returns once the app's worker is connected, or the context has ended.
func (p *pod) startWorker(ctx context.Context) (disconnect func()) {
	k := worker{p, ctx.Done()}
	conn, err := grpc.NewClient("passthrough:///"+p.address(grpcPort), grpc.WithContextDialer(p.Dial),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithUnaryInterceptor(k.intercept))
	if err != nil {
		panic(err)
	}
	listener := client.NewTaskHubGrpcClient(conn, silentLog{})
	for sleep(ctx, 100*time.Millisecond) && listener.StartWorkItemListener(ctx, k.registry()) != nil {
		continue
	}
	return func() { _ = conn.Close() }
}

// intercept makes a turn take time, and changes its response into that of another SDK.
func (k worker) intercept(ctx context.Context, method string, request, response any, conn *grpc.ClientConn, call grpc.UnaryInvoker, options ...grpc.CallOption) error {
	w := k.app.world
	if turn, isTurn := request.(*protos.WorkflowResponse); isTurn {
		end := w.beginRun(&workerRun{kind: turnRun, pod: k.pod, instance: turn.GetInstanceId()}, w.settings.turnTime)
		sleep(ctx, w.settings.turnTime)
		end()
		w.checkReplay(turn)
		sdkmock.Effects(turn)
		for _, action := range turn.GetActions() { // The Java SDK returns these events in any order.
			slices.Reverse(action.GetCompleteWorkflow().GetCarryoverEvents())
		}
		if w.settings.has(unrecordedWaits) {
			sdkmock.JavaScript(turn)
		}
		if w.settings.has(dotnetWorker) {
			sdkmock.DotNet(turn)
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return call(ctx, method, request, response, conn, options...)
}

// silentLog has the methods that the SDK's worker calls.
type silentLog struct{ backend.Logger }

func (silentLog) Info(...any)           {}
func (silentLog) Warn(...any)           {}
func (silentLog) Debugf(string, ...any) {}
func (silentLog) Infof(string, ...any)  {}
func (silentLog) Warnf(string, ...any)  {}
func (silentLog) Errorf(string, ...any) {}
