package daprd

import (
	"testing"

	"github.com/stretchr/testify/require"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// The request is that of the .NET SDK, before a call that depends on the version.
func TestReflectionHasTheMethodsOfBothVersions(t *testing.T) {
	t.Parallel()
	s := start(t, "orders", rig.Given{})
	stream, err := reflectionv1.NewServerReflectionClient(s.Conn).ServerReflectionInfo(t.Context())
	require.NoError(t, err)
	require.NoError(t, stream.Send(&reflectionv1.ServerReflectionRequest{
		MessageRequest: &reflectionv1.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: "dapr.proto.runtime.v1.Dapr"},
	}))
	require.NoError(t, stream.CloseSend())
	response, err := stream.Recv()
	require.NoError(t, err)
	files := response.GetFileDescriptorResponse().GetFileDescriptorProto()
	require.NotEmpty(t, files, response.GetErrorResponse())
	file := new(descriptorpb.FileDescriptorProto)
	require.NoError(t, proto.Unmarshal(files[0], file))
	var methods []string
	for _, m := range file.GetService()[0].GetMethod() {
		methods = append(methods, m.GetName())
	}
	require.Subset(t, methods, []string{"BulkPublishEvent", "ScheduleJob", "SubscribeActorEventsAlpha1", "GetActorTimer"})
}
