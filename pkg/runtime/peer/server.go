package peer

import (
	"context"
	"errors"
	"io"
	"slices"

	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/peer/wire"
)

// ServerOptions returns the options of a gRPC server that serves Register: the
// codec, larger buffers, and reused goroutines.
func ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.ForceServerCodecV2(Codec()),
		grpc.InitialWindowSize(streamWindow), grpc.InitialConnWindowSize(connWindow),
		grpc.ReadBufferSize(socketBuffer), grpc.WriteBufferSize(socketBuffer),
		grpc.NumStreamWorkers(32),
	}
}

// Register adds the service to s, which must have the ServerOptions. maxBody is the size
// limit of response bodies that are sent in one message, in bytes. direct is true if the
// port accepts direct connections (see DirectServer). Methods for actors return
// Unimplemented, unless h is from WithActors.
func Register(s grpc.ServiceRegistrar, h Handler, maxBody int, direct bool) {
	// Three methods use the message types of this package, not the generated ones.
	desc := internalsv1.ServiceInvocation_ServiceDesc
	desc.Methods, desc.Streams = slices.Clone(desc.Methods), slices.Clone(desc.Streams)
	for i := range desc.Methods {
		switch desc.Methods[i].MethodName {
		case "CallLocal":
			desc.Methods[i].Handler = callLocal
		case "CallActor":
			desc.Methods[i].Handler = callActor
		}
	}
	for i := range desc.Streams {
		if desc.Streams[i].StreamName == "CallLocalStream" {
			desc.Streams[i].Handler = callLocalStream
		}
	}
	s.RegisterService(&desc, &server{handler: h, maxBody: maxBody, direct: direct})
	registerUpgrade(s, h)
}

type server struct {
	internalsv1.UnimplementedServiceInvocationServer
	handler Handler
	maxBody int
	direct  bool
}

var acceptsDirect = capability.DirectCalls.Offer("1")

func callLocalStream(srv any, stream grpc.ServerStream) error {
	if srv.(*server).direct {
		if err := stream.SetHeader(acceptsDirect); err != nil {
			return err
		}
	}
	in := &body{stream: stream}
	req, err := in.request()
	if err != nil {
		return err
	}
	resp, err := srv.(*server).handler.ServeInvoke(stream.Context(), req)
	if err != nil {
		return wire.AsStatus(err)
	}
	defer resp.Close()
	wire.ValidUTF8(resp.Header)
	if _, set := resp.Header[lengthHeader]; !set && resp.Body == nil {
		setContentLength(resp.Header, len(resp.Data)) // tells the other sidecar that no payload follows
	}
	if err := stream.SendMsg(&frame{encoded: pooled(wire.FirstResponse(resp))}); err != nil {
		return err
	}
	if resp.Body == nil {
		return nil
	}
	trailer := resp.Trailer
	if isComplete(req.Verb, resp) { // the other sidecar expects no further message
		trailer = nil
	}
	return wire.AsStatus(sendBody(stream, firstSeq(resp.Data), resp.Body, trailer))
}

// request receives the first message of a call. The request has a Body if more
// payloads may follow.
func (b *body) request() (*app.Request, error) {
	req, err := b.firstRequest()
	if err != nil {
		return nil, err
	}
	n, known := contentLength(req.Header)
	switch {
	case known && n == int64(len(req.Data)):
		req.ContentLength = n
		return req, nil
	case known:
		req.ContentLength = n
	case bodiless(req.Verb) && req.Trailer == nil:
		// Most such requests have no body. Then the end of the stream follows at
		// once, and the app gets a request without a body of unknown length.
		err := b.next()
		if errors.Is(err, io.EOF) {
			req.ContentLength = int64(len(req.Data))
			return req, nil
		}
		if err != nil {
			return nil, err
		}
		req.ContentLength = -1
	default:
		req.ContentLength = -1
	}
	req.Body, b.trailer = b, req.Trailer
	return req, nil
}

func (b *body) firstRequest() (*app.Request, error) {
	defer b.frame.free()
	if err := b.seq.receive(b.stream, &b.frame, true); err != nil {
		if errors.Is(err, io.EOF) {
			err = status.Error(codes.InvalidArgument, "the stream has no messages")
		}
		return nil, err
	}
	req, err := wire.ParseRequest(b.frame.Head)
	if err != nil {
		return nil, err
	}
	if b.frame.HasPayload {
		req.Data = b.frame.clone()
	}
	return req, nil
}

func callLocal(srv any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) { //nolint:revive // grpc.MethodHandler
	var in unary
	if err := decode(&in); err != nil {
		return nil, err
	}
	call := func(ctx context.Context, _ any) (any, error) { return srv.(*server).callLocal(ctx, in.received) }
	if intercept == nil {
		return call(ctx, nil)
	}
	return intercept(ctx, &in, &grpc.UnaryServerInfo{Server: srv, FullMethod: internalsv1.ServiceInvocation_CallLocal_FullMethodName}, call)
}

func (s *server) callLocal(ctx context.Context, encoded string) (*unary, error) {
	req, err := wire.ParseRequest(encoded)
	if err != nil {
		return nil, err
	}
	req.ContentLength = int64(len(req.Data))
	resp, err := s.handler.ServeInvoke(ctx, req)
	if err != nil {
		return nil, wire.AsStatus(err)
	}
	data, err := resp.ReadAll(s.maxBody)
	if err != nil {
		return nil, wire.AsStatus(err)
	}
	wire.ValidUTF8(resp.Header)
	return &unary{encoded: pooled(wire.Response(0, resp, data))}, nil
}
