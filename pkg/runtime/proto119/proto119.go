// Package proto119 declares what Dapr 1.19 adds to the protocol, because the module that we link is version 1.18.
//
// A message that both versions have is declared here with its new fields only. The linked message carries them as
// unknown fields: Read decodes them, and Write encodes them. Unary serves a new method of the service Dapr.
//
// After a change of a .proto file, this command writes the Go code:
//
//	go test ./pkg/runtime/proto119 -update
package proto119

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// Read sets fields, a message of this package, from the linked message of the same name. The error has the gRPC code
// InvalidArgument.
func Read(linked, fields proto.Message) error {
	if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(linked.ProtoReflect().GetUnknown(), fields); err != nil {
		return status.Errorf(codes.InvalidArgument, "a field that Dapr 1.19 adds to %s is malformed: %v", linked.ProtoReflect().Descriptor().Name(), err)
	}
	return nil
}

// Write adds fields, a message of this package, to the linked message of the same name. It fails if a string is
// not UTF-8.
func Write(linked, fields proto.Message) error {
	m := linked.ProtoReflect()
	unknown, err := proto.MarshalOptions{}.MarshalAppend(m.GetUnknown(), fields)
	if err == nil {
		m.SetUnknown(unknown)
	}
	return err
}

// Unary returns the method of the service Dapr with that name, for grpcapi.Methods.Added.
func Unary[Request, Response any](name string, serve func(context.Context, *Request) (*Response, error)) grpc.MethodDesc {
	info := &grpc.UnaryServerInfo{FullMethod: "/dapr.proto.runtime.v1.Dapr/" + name}
	handler := func(ctx context.Context, req any) (any, error) { return serve(ctx, req.(*Request)) }
	return grpc.MethodDesc{MethodName: name, Handler: func(_ any, ctx context.Context, decode func(any) error, intercept grpc.UnaryServerInterceptor) (any, error) {
		req := new(Request)
		if err := decode(req); err != nil {
			return nil, err
		}
		if intercept == nil {
			return handler(ctx, req)
		}
		return intercept(ctx, req, info, handler)
	}}
}
