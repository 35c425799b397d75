package app

import (
	"context"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

// Callback calls a method of a gRPC app's service AppCallback, such as
// runtimev1.AppCallbackClient.OnTopicEvent. The call counts towards MaxConcurrency.
// It sends the outgoing metadata of ctx.
func Callback[Q, R any](ctx context.Context, c *Channel, method func(runtimev1.AppCallbackClient, context.Context, Q, ...grpc.CallOption) (R, error), in Q) (R, error) {
	conn, release, err := c.Conn(ctx)
	if err != nil {
		var none R
		return none, err
	}
	defer release()
	a := c.newAttempt()
	ctx, call := track(c.authorized(ctx))
	out, err := method(runtimev1.NewAppCallbackClient(conn), ctx, in)
	explained := a.callbackError(ctx, call, err)
	// A gRPC server that has only its own services may respond with 404, as an HTTP server does. The sidecar must not wait
	// for such an app to list what it handles.
	if _, listing := any(in).(*emptypb.Empty); listing && isMismatch(explained) && status.Code(err) == codes.Unimplemented {
		return out, err
	}
	return out, explained
}

// authorized returns ctx with the token in its outgoing metadata.
func (c *Channel) authorized(ctx context.Context) context.Context {
	md, _ := metadata.FromOutgoingContext(ctx)
	md = metadata.Join(md) // md is nil if ctx has none
	c.Authorize(md)
	return metadata.NewOutgoingContext(ctx, md)
}
