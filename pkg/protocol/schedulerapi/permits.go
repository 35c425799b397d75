package schedulerapi

import (
	"context"
	"strconv"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"
)

// Permit is a share of a limit. It is one call of PermitsHold: the scheduler responds when fewer than the limit hold the
// key, and counts the caller until the call ends. So the permits of a sidecar that dies end with its connection.
//
// The request is a WatchJobsRequestInitial with one concurrency limit, whose name is the key.
type Permit struct {
	Namespace, AppID, Key string
	// Limit is 0 for a permit that an earlier leader has granted, which is counted at once.
	Limit int32
	// Try asks for the error Taken instead of a wait. Releases up to cf984108 wait anyway.
	Try bool
	// Lasts makes the scheduler count the permit at once and for this time, and end the call. Such a permit is a start
	// under a rate. Releases up to cf984108 count it until the caller ends the call.
	// A negative value takes back a start that has so much time left.
	Lasts time.Duration
}

// The keys of the gRPC metadata for Permit.Try and Permit.Lasts.
const tryKey, lastsKey = "dapr-permit-try", "dapr-permit-lasts"

// Taken returns the error for a Permit with Try whose key is not free. wait is the time until a start stops counting, or 0.
func Taken(wait time.Duration) error {
	s, _ := status.New(codes.Aborted, "all permits are taken").WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(wait)}) // it can be encoded
	return s.Err()
}

// TakenFor returns the argument of Taken, and reports whether an error wraps such an error.
func TakenFor(err error) (wait time.Duration, taken bool) {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.RetryInfo); ok {
			return info.GetRetryDelay().AsDuration(), true
		}
	}
	return 0, false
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
		p.Try = len(metadata.ValueFromIncomingContext(call.Context(), tryKey)) > 0
		for _, text := range metadata.ValueFromIncomingContext(call.Context(), lastsKey) {
			var err error
			if p.Lasts, err = time.ParseDuration(text); err != nil {
				return status.Errorf(codes.InvalidArgument, "%s is not a duration", lastsKey)
			}
		}
		return hold(call.Context(), p, func() error { return call.SendMsg(&emptypb.Empty{}) })
	}
	Register(server, Handler{method: PermitsHold, stream: handler})
}

// HoldPermit waits for a permit, which lasts until ctx ends. lost waits until that happens or the scheduler stops
// counting it. Dapr's scheduler responds with the code Unimplemented.
func HoldPermit(ctx context.Context, conn grpc.ClientConnInterface, p Permit) (lost func(), err error) {
	if p.Try {
		ctx = metadata.AppendToOutgoingContext(ctx, tryKey, "true")
	}
	if p.Lasts != 0 {
		// Metadata must be ASCII, which the unit of microseconds is not.
		ctx = metadata.AppendToOutgoingContext(ctx, lastsKey, strconv.FormatInt(p.Lasts.Nanoseconds(), 10)+"ns")
	}
	call, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, PermitsHold.FullName())
	if err != nil {
		return nil, err
	}
	_ = call.SendMsg(&schedulerv1.WatchJobsRequestInitial{ // RecvMsg has the error
		Namespace: p.Namespace, AppId: p.AppID, ConcurrencyLimits: []*schedulerv1.ConcurrencyLimit{{Name: &p.Key, MaxConcurrent: p.Limit}},
	})
	return func() { _ = call.RecvMsg(&emptypb.Empty{}) }, call.RecvMsg(&emptypb.Empty{})
}
