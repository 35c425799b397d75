package schedulerext

import (
	"context"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/emptypb"
)

// Permit is a share of a limit. It is one call of PermitsHold: the scheduler answers when fewer than the limit hold the
// key, and counts the caller until the call ends. So the permits of a sidecar that dies end with its connection.
//
// The request is a WatchJobsRequestInitial with one concurrency limit, whose name is the key.
type Permit struct {
	Namespace, AppID, Key string
	// Limit is 0 for a permit that an earlier leader has granted, which is counted at once.
	Limit int32
}

// HoldFunc serves a permit. It calls granted once, and returns when ctx ends or it can count no more.
type HoldFunc func(ctx context.Context, p Permit, granted func() error) error

// RegisterPermits offers PermitsService on a server.
func RegisterPermits(server grpc.ServiceRegistrar, hold HoldFunc) {
	handler := func(_ any, call grpc.ServerStream) error {
		var req schedulerv1.WatchJobsRequestInitial
		if err := call.RecvMsg(&req); err != nil {
			return err
		}
		p := Permit{Namespace: req.GetNamespace(), AppID: req.GetAppId()}
		for _, limit := range req.GetConcurrencyLimits() {
			p.Key, p.Limit = limit.GetName(), limit.GetMaxConcurrent()
		}
		return hold(call.Context(), p, func() error { return call.SendMsg(&emptypb.Empty{}) })
	}
	Register(server, Handler{method: PermitsHold, stream: handler})
}

// HoldPermit waits for a permit, which lasts until ctx ends. lost waits until that happens or the scheduler stops
// counting it.
func HoldPermit(ctx context.Context, conn grpc.ClientConnInterface, p Permit) (lost func(), err error) {
	call, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, PermitsHold.FullName())
	if err != nil {
		return nil, err
	}
	_ = call.SendMsg(&schedulerv1.WatchJobsRequestInitial{ // RecvMsg has the error
		Namespace: p.Namespace, AppId: p.AppID, ConcurrencyLimits: []*schedulerv1.ConcurrencyLimit{{Name: &p.Key, MaxConcurrent: p.Limit}},
	})
	return func() { _ = call.RecvMsg(&emptypb.Empty{}) }, call.RecvMsg(&emptypb.Empty{})
}
