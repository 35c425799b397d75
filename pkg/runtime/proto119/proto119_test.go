package proto119_test

import (
	"testing"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
)

func TestReadAndWrite(t *testing.T) {
	const wire = "\x0a\x02id\x1a\x04shop" // as the Python SDK 1.19 writes it
	req, fields := new(runtimev1.PurgeWorkflowRequest), new(proto119.PurgeWorkflowRequest)
	require.NoError(t, proto.Unmarshal([]byte(wire), req))
	require.NoError(t, proto119.Read(req, fields))
	require.Equal(t, "shop", fields.GetAppId())

	req = &runtimev1.PurgeWorkflowRequest{InstanceId: "id"}
	require.NoError(t, proto119.Write(req, fields))
	written, err := proto.Marshal(req)
	require.NoError(t, err)
	require.Equal(t, wire, string(written))

	require.NoError(t, proto.Unmarshal([]byte("\x1a\x01\xff"), req))
	err = proto119.Read(req, fields)
	require.Equal(t, codes.InvalidArgument, status.Code(err))
	require.ErrorContains(t, err, "PurgeWorkflowRequest is malformed")
}

// Read finds only unknown fields. This fails when a newer module has a field itself: use that one then.
func TestTheLinkedMessagesLackTheFields(t *testing.T) {
	compared := 0
	for _, file := range []protoreflect.FileDescriptor{proto119.File_dapr_proto119_dapr_proto, proto119.File_dapr_proto119_durabletask_proto} {
		for i := range file.Messages().Len() {
			ours := file.Messages().Get(i)
			for _, linkedPackage := range []protoreflect.FullName{"", "dapr.proto.runtime.v1", "durabletask.protos.backend.v1"} {
				linked, err := protoregistry.GlobalTypes.FindMessageByName(linkedPackage.Append(ours.Name()))
				if err != nil {
					continue
				}
				for j := range ours.Fields().Len() {
					compared++
					require.Nil(t, linked.Descriptor().Fields().ByNumber(ours.Fields().Get(j).Number()), ours.Fields().Get(j).FullName())
				}
			}
		}
	}
	require.NotZero(t, compared)
}
