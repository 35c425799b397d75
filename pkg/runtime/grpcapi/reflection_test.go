package grpcapi_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/hyperdapr/dapr/pkg/runtime/apifilter"
	"github.com/hyperdapr/dapr/pkg/runtime/grpcapi"
)

const daprService = "dapr.proto.runtime.v1.Dapr"

// A further file of package proto119, whose service has a stream and a message of another file.
func init() {
	file, err := protodesc.NewFile(&descriptorpb.FileDescriptorProto{
		Name: new("dapr/proto119/test.proto"), Package: new("dapr.added.v1_19"), Syntax: new("proto3"), Dependency: []string{"dapr/proto119/dapr.proto"},
		MessageType: []*descriptorpb.DescriptorProto{{Name: new("TestChunk")}},
		Service: []*descriptorpb.ServiceDescriptorProto{{Name: new("TestFiles"), Method: []*descriptorpb.MethodDescriptorProto{{
			Name: new("UploadAlpha1"), InputType: new(".dapr.added.v1_19.TestChunk"), OutputType: new(".dapr.added.v1_19.ActorTimer"), ClientStreaming: new(true),
		}}}},
	}, protoregistry.GlobalFiles)
	if err == nil {
		err = protoregistry.GlobalFiles.RegisterFile(file)
	}
	if err != nil {
		panic(err)
	}
}

// askReflection asks a version of the reflection service for the file with a symbol, or without one for the services.
func askReflection(ctx context.Context, conn *grpc.ClientConn, version, symbol string) (*reflectionv1.ServerReflectionResponse, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := conn.NewStream(ctx, &reflectionv1.ServerReflection_ServiceDesc.Streams[0], "/grpc.reflection."+version+".ServerReflection/ServerReflectionInfo")
	if err != nil {
		return nil, err
	}
	request := &reflectionv1.ServerReflectionRequest{MessageRequest: new(reflectionv1.ServerReflectionRequest_ListServices)}
	if symbol != "" {
		request.MessageRequest = &reflectionv1.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: symbol}
	}
	_ = stream.SendMsg(request) // RecvMsg has the error
	response := new(reflectionv1.ServerReflectionResponse)
	return response, stream.RecvMsg(response)
}

func TestReflectionListsTheMethodsThatAreServed(t *testing.T) {
	conn, _ := start(t, grpcapi.Options{Methods: []grpcapi.Methods{{
		Group: "actors", Added: []grpc.MethodDesc{{MethodName: "GetActorTimer"}}, AddedStreams: []grpc.StreamDesc{{StreamName: "UploadAlpha1"}},
	}}}, api{})
	for _, version := range []string{"v1", "v1alpha"} {
		response, err := askReflection(t.Context(), conn, version, "")
		require.NoError(t, err)
		require.Equal(t, daprService, response.GetListServicesResponse().GetService()[0].GetName())

		response, err = askReflection(t.Context(), conn, version, daprService)
		require.NoError(t, err)
		set := new(descriptorpb.FileDescriptorSet)
		for _, raw := range response.GetFileDescriptorResponse().GetFileDescriptorProto() {
			file := new(descriptorpb.FileDescriptorProto)
			require.NoError(t, proto.Unmarshal(raw, file))
			set.File = append(set.File, file)
		}
		files, err := protodesc.NewFiles(set)
		require.NoError(t, err, "a client can resolve every message")
		found, err := files.FindDescriptorByName(daprService)
		require.NoError(t, err)
		methods, streams := found.(protoreflect.ServiceDescriptor).Methods(), make(map[protoreflect.Name]bool)
		for i := range methods.Len() {
			streams[methods.Get(i).Name()] = methods.Get(i).IsStreamingClient()
		}
		require.Equal(t, map[protoreflect.Name]bool{"GetState": false, "EncryptAlpha1": true, "GetActorTimer": false, "UploadAlpha1": true}, streams)

		response, err = askReflection(t.Context(), conn, version, daprService+".SaveState")
		require.NoError(t, err)
		require.EqualValues(t, codes.NotFound, response.GetErrorResponse().GetErrorCode())
	}
}

func TestReflectionNeedsTheTokenAndStillReachesApps(t *testing.T) {
	o := grpcapi.Options{Token: "secret", Unknown: func(any, grpc.ServerStream) error { return status.Error(codes.AlreadyExists, "from the app") }}
	open, _ := start(t, o, api{})
	o.Filter = apifilter.Filter{Allowed: []apifilter.Rule{{Name: "state", Version: "v1", Protocol: "grpc"}}}
	limited, _ := start(t, o, api{})
	own := metadata.AppendToOutgoingContext(t.Context(), "dapr-api-token", "secret")
	ofApp := metadata.AppendToOutgoingContext(own, "dapr-app-id", "shop")
	code := func(ctx context.Context, conn *grpc.ClientConn) codes.Code {
		_, err := askReflection(ctx, conn, "v1", "")
		return status.Code(err)
	}
	require.Equal(t, codes.Unauthenticated, code(t.Context(), open))
	require.Equal(t, codes.OK, code(own, open))
	require.Equal(t, codes.AlreadyExists, code(ofApp, open))
	require.Equal(t, codes.OK, code(own, limited))
	require.Equal(t, codes.Unimplemented, code(ofApp, limited), "the API lists deny invocations")
}
