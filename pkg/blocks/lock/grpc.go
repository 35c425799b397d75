package lock

import (
	"context"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"

	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
)

// Methods returns the gRPC methods.
func (b *Block) Methods() grpcapi.Methods {
	return grpcapi.Methods{
		Group: group, Groups: map[string]string{"UnlockAlpha1": unlockGroup}, ErrorCategory: group,
		Server: rpc{block: b}, Names: []string{"TryLockAlpha1", "UnlockAlpha1"},
	}
}

// rpc implements the lock methods of the Dapr service.
type rpc struct {
	runtimev1.UnimplementedDaprServer
	block *Block
}

// TryLockAlpha1 implements runtimev1.DaprServer.
func (r rpc) TryLockAlpha1(ctx context.Context, in *runtimev1.TryLockRequest) (*runtimev1.TryLockResponse, error) {
	success, err := r.block.TryLock(ctx, in.GetStoreName(), in.GetResourceId(), in.GetLockOwner(), in.GetExpiryInSeconds())
	if err != nil {
		return nil, err
	}
	return &runtimev1.TryLockResponse{Success: success}, nil
}

// UnlockAlpha1 implements runtimev1.DaprServer.
func (r rpc) UnlockAlpha1(ctx context.Context, in *runtimev1.UnlockRequest) (*runtimev1.UnlockResponse, error) {
	status, err := r.block.Unlock(ctx, in.GetStoreName(), in.GetResourceId(), in.GetLockOwner())
	if err != nil {
		return nil, err
	}
	return &runtimev1.UnlockResponse{Status: runtimev1.UnlockResponse_Status(status)}, nil
}
