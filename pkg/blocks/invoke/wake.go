package invoke

import (
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/peer"
	"github.com/hyperdapr/dapr/pkg/runtime/workload"
)

// reachOrWake sends a call as reach does. If no replica has received the call and calls wake the app, it holds the
// call while the app starts.
func (b *Block) reachOrWake(ctx context.Context, c callee, hold *workload.Hold, again func(error) bool, send sender) error {
	for {
		arrived := false
		allUnhealthy := true
		err := b.reach(ctx, c, again, func(to peer.Target, lastResort bool) error {
			err := send(to, lastResort)
			arrived = arrived || mayHaveArrived(err)
			allUnhealthy = allUnhealthy && hasReason(err, unhealthy)
			return err
		})
		if allUnhealthy && hasReason(err, unhealthy) { // As in Dapr, the status is Internal, which gets no built-in retries.
			return app.ErrUnhealthy
		}
		if err == nil || arrived || !again(err) {
			return err
		}
		target := schedulerapi.WakeTarget{App: schedulerapi.App{Namespace: c.namespace, AppID: c.appID}}
		woken, asleep := b.o.Work.Await(ctx, hold, target, func(ctx context.Context) bool { return b.hasReplica(ctx, c) })
		if asleep != nil {
			return asleep
		}
		if !woken {
			return err
		}
	}
}

// hasReplica reports whether a sidecar of the app accepts a connection. The connection is new, so the host name is
// resolved again. In a cluster, the name has only the addresses of pods that are ready.
func (b *Block) hasReplica(ctx context.Context, c callee) bool {
	to, err := b.resolve(ctx, c)
	if err != nil {
		return false
	}
	if err := b.peers.Reach(ctx, to); err != nil {
		b.handleUnavailable(c, to, status.Error(codes.Unavailable, err.Error()))
		return false
	}
	return true
}
