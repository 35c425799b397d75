package peer

import (
	"context"

	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/peer/wire"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

// Actor names an actor.
type Actor = wire.Actor

// ActorHandler handles the actor calls that other sidecars forward. The server calls it from many goroutines,
// and cancels ctx when the caller disconnects. The caller receives the gRPC status of an error. Dapr's sidecars
// retry a call after the code Unavailable, so it must mean that the actor has not run.
type ActorHandler interface {
	// ServeActor calls a method, which req.Path names. The response has no Body.
	ServeActor(ctx context.Context, actor Actor, req *app.Request) (*app.Response, error)
	// ServeReminder delivers a reminder or a timer. callback names a timer's callback; Dapr's sidecars do not
	// send it.
	ServeReminder(ctx context.Context, r *internalsv1.Reminder, callback string) error
}

// WithActors returns a Handler with which Register and NewDirectServer also serve actors.
func WithActors(h Handler, actors ActorHandler) Handler {
	return struct {
		Handler
		ActorHandler
	}{h, actors}
}

// callbackKey is the metadata with the callback of a timer, for which Dapr's message has no field.
const callbackKey = "dapr-timer-callback-bin"

// CallActor calls a method of an actor that another sidecar hosts. req.Path is the method, and req has no
// Body. Errors are gRPC statuses, from the other sidecar or from the connection.
func (c *Client) CallActor(ctx context.Context, t Target, actor Actor, req *app.Request) (*app.Response, error) {
	wire.ValidUTF8(req.Header)
	conn, err := c.pool.get(t)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	defer conn.release()
	if resp, sent, err := conn.direct.CallActor(ctx, actor, req); sent {
		return resp, app.AfterSending(err)
	}
	var in unary
	var header metadata.MD
	out := &unary{encoded: pooled(wire.ActorRequest(0, actor, req))}
	err = callOnce(withTrace(ctx, req.Header), conn, internalsv1.ServiceInvocation_CallActor_FullMethodName, out, &in, grpc.Header(&header))
	if c.direct && capability.DirectActors.Offered(header) {
		conn.direct.EnableActors()
	}
	if err != nil {
		return nil, err
	}
	return wire.ParseResponse(in.received)
}

// CallReminder delivers a reminder or a timer to the sidecar that hosts its actor. callback names a timer's
// callback. Errors are gRPC statuses, from the other sidecar or from the connection.
func (c *Client) CallReminder(ctx context.Context, t Target, r *internalsv1.Reminder, callback string) error {
	conn, err := c.pool.get(t)
	if err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	defer conn.release()
	if callback != "" {
		ctx = metadata.AppendToOutgoingContext(ctx, callbackKey, callback)
	}
	return callOnce(ctx, conn, internalsv1.ServiceInvocation_CallActorReminder_FullMethodName, r, new(emptypb.Empty))
}

// callOnce makes a unary call whose error says whether the other sidecar may have got it.
func callOnce(ctx context.Context, conn *conn, method string, out, in any, options ...grpc.CallOption) error {
	ctx, sent := app.TrackSending(ctx)
	err := conn.Invoke(ctx, method, out, in, options...)
	if err != nil && sent() {
		return app.AfterSending(err)
	}
	return err
}

var acceptsDirectActors = capability.DirectActors.Offer("1")

func callActor(srv any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) { //nolint:revive // grpc.MethodHandler
	var in unary
	if err := decode(&in); err != nil {
		return nil, err
	}
	call := func(ctx context.Context, _ any) (any, error) { return srv.(*server).callActor(ctx, in.received) }
	if intercept == nil {
		return call(ctx, nil)
	}
	return intercept(ctx, &in, &grpc.UnaryServerInfo{Server: srv, FullMethod: internalsv1.ServiceInvocation_CallActor_FullMethodName}, call)
}

var errNoActors = status.Error(codes.Unimplemented, "this sidecar hosts no actors")

func (s *server) callActor(ctx context.Context, encoded string) (*unary, error) {
	actors, ok := s.handler.(ActorHandler)
	if !ok {
		return nil, errNoActors
	}
	actor, req, err := wire.ParseActorRequest(encoded)
	if err != nil {
		return nil, err
	}
	if s.direct {
		if err := grpc.SetHeader(ctx, acceptsDirectActors); err != nil {
			return nil, err
		}
	}
	if get(req.Header, "Traceparent") == "" { // Dapr's sidecars have it in the metadata
		md, _ := metadata.FromIncomingContext(ctx)
		tracing.FromMetadata(md).WriteHeader(req.Header)
	}
	resp, err := actors.ServeActor(ctx, actor, req)
	if err != nil {
		return nil, wire.AsStatus(err)
	}
	wire.ValidUTF8(resp.Header)
	return &unary{encoded: pooled(wire.Response(0, resp, resp.Data))}, nil
}

// CallActorReminder implements internalsv1.ServiceInvocationServer.
func (s *server) CallActorReminder(ctx context.Context, r *internalsv1.Reminder) (*emptypb.Empty, error) {
	actors, ok := s.handler.(ActorHandler)
	if !ok {
		return nil, errNoActors
	}
	var callback string
	if values := metadata.ValueFromIncomingContext(ctx, callbackKey); len(values) > 0 {
		callback = values[0]
	}
	return new(emptypb.Empty), wire.AsStatus(actors.ServeReminder(ctx, r, callback))
}
