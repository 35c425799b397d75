package schedulerapi

import (
	"context"
	"encoding/json"
	"math"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// A Method is a method of one of our services, as SERVICE/NAME.
type Method string

// FullName returns the name by which gRPC calls the method, and which interceptors see.
func (m Method) FullName() string { return "/" + string(m) }

// ServiceOf returns the service in the full name of any gRPC method.
func ServiceOf(fullName string) string {
	service, _, _ := strings.Cut(strings.TrimPrefix(fullName, "/"), "/")
	return service
}

// A Handler serves one method. It has either unary or stream.
type Handler struct {
	method Method
	unary  grpc.MethodHandler
	stream grpc.StreamHandler
}

// Register adds one service to a server. The handlers must cover all its methods.
func Register(server grpc.ServiceRegistrar, handlers ...Handler) {
	var desc grpc.ServiceDesc
	for _, h := range handlers {
		var name string
		desc.ServiceName, name, _ = strings.Cut(string(h.method), "/")
		if h.stream != nil {
			desc.Streams = append(desc.Streams, grpc.StreamDesc{StreamName: name, Handler: h.stream, ServerStreams: true})
		} else {
			desc.Methods = append(desc.Methods, grpc.MethodDesc{MethodName: name, Handler: h.unary})
		}
	}
	server.RegisterService(&desc, nil)
}

// Unary returns the handler of a method whose messages are JSON.
func Unary[Request, Answer any](m Method, serve func(context.Context, Request) (Answer, error)) Handler {
	handle := func(ctx context.Context, message any) (any, error) {
		var req Request
		if err := json.Unmarshal(message.(*wrapperspb.BytesValue).GetValue(), &req); err != nil {
			return nil, status.Errorf(codes.InvalidArgument, "read the request: %v", err)
		}
		response, err := serve(ctx, req)
		if err != nil {
			return nil, err
		}
		text, err := json.Marshal(response)
		return wrapperspb.Bytes(text), err
	}
	return Handler{
		method: m,
		unary: func(server any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
			message := &wrapperspb.BytesValue{}
			if err := decode(message); err != nil {
				return nil, err
			}
			if intercept == nil {
				return handle(ctx, message)
			}
			return intercept(ctx, message, &grpc.UnaryServerInfo{Server: server, FullMethod: m.FullName()}, handle)
		},
	}
}

// Call calls a method whose messages are JSON. The response may have any size.
func Call[Answer any](ctx context.Context, conn grpc.ClientConnInterface, m Method, req any) (Answer, error) {
	var response Answer
	text, err := json.Marshal(req)
	if err != nil {
		return response, status.Errorf(codes.InvalidArgument, "encode the request: %v", err)
	}
	message := &wrapperspb.BytesValue{}
	if err := conn.Invoke(ctx, m.FullName(), wrapperspb.Bytes(text), message, grpc.MaxCallRecvMsgSize(math.MaxInt32)); err != nil {
		return response, err
	}
	if err := json.Unmarshal(message.GetValue(), &response); err != nil {
		return response, status.Errorf(codes.Internal, "read the scheduler's response: %v", err)
	}
	return response, nil
}
