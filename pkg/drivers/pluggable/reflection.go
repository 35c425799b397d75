package pluggable

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
)

// protocol is the package of all services of the protocol.
const protocol = "dapr.proto.components.v1."

// services asks a server for the names of its services.
func services(ctx context.Context, server grpc.ClientConnInterface) ([]string, error) {
	names, err := list(ctx, server, reflectionv1.ServerReflection_ServerReflectionInfo_FullMethodName)
	if status.Code(err) == codes.Unimplemented {
		// Many libraries have only the older version, whose messages are the same.
		return list(ctx, server, "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo")
	}
	return names, err
}

func list(ctx context.Context, server grpc.ClientConnInterface, method string) ([]string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // ends the stream
	stream, err := server.NewStream(ctx, &reflectionv1.ServerReflection_ServiceDesc.Streams[0], method)
	if err != nil {
		return nil, err
	}
	request := &reflectionv1.ServerReflectionRequest{MessageRequest: &reflectionv1.ServerReflectionRequest_ListServices{}}
	var response reflectionv1.ServerReflectionResponse
	if err := stream.SendMsg(request); err != nil && status.Code(err) != codes.Unknown { // io.EOF: RecvMsg says why
		return nil, err
	}
	if err := stream.RecvMsg(&response); err != nil {
		return nil, err
	}
	if refusal := response.GetErrorResponse(); refusal != nil {
		return nil, status.Error(codes.Code(refusal.GetErrorCode()), refusal.GetErrorMessage())
	}
	var names []string
	for _, s := range response.GetListServicesResponse().GetService() {
		names = append(names, s.GetName())
	}
	return names, nil
}
