package workers

import (
	"bytes"
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding/gzip"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// halfEmoji is how JavaScript encodes a lone surrogate. encode puts it in place of "???".
const halfEmoji = "\xed\xa0\xbd"

func encode(tb testing.TB, m proto.Message) []byte {
	tb.Helper()
	data, err := proto.Marshal(m)
	require.NoError(tb, err)
	return bytes.ReplaceAll(data, []byte("???"), []byte(halfEmoji))
}

func failure(text string) *protos.ActivityResponse {
	return &protos.ActivityResponse{InstanceId: "a", TaskId: -7, CompletionToken: "t", FailureDetails: &protos.TaskFailureDetails{
		InnerFailure: &protos.TaskFailureDetails{StackTrace: wrapperspb.String(text)},
	}}
}

type hub struct {
	protos.UnimplementedTaskHubSidecarServiceServer
	results chan *protos.ActivityResponse
}

func (h hub) CompleteActivityTask(_ context.Context, res *protos.ActivityResponse) (*protos.CompleteTaskResponse, error) {
	h.results <- res
	return new(protos.CompleteTaskResponse), nil
}

// The largest response also shows that grpc-go's stream still has the methods of transport.
func TestEveryAnswerReachesTheServer(t *testing.T) {
	const limit = 1000
	h, server := hub{results: make(chan *protos.ActivityResponse, 1)}, grpc.NewServer(grpc.MaxRecvMsgSize(4*limit))
	var admitted, handled atomic.Int64
	admit := func(_ context.Context, size int) (func(), error) {
		assert.LessOrEqual(t, size, limit)
		admitted.Add(1)
		return func() { handled.Add(1) }, nil
	}
	defer func() {
		assert.Positive(t, admitted.Load())
		assert.Equal(t, admitted.Load(), handled.Load())
	}()
	server.RegisterService(TolerantService(&protos.TaskHubSidecarService_ServiceDesc, limit, admit), h)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer conn.Close()

	for name, c := range map[string]struct {
		data       []byte
		compressed bool
		code       codes.Code
		text       string
	}{
		"sound":                {data: encode(t, failure("Thanks 😀")), text: "Thanks 😀"},
		"half an emoji":        {data: encode(t, failure("Thanks ???!")), text: "Thanks \uFFFD!"},
		"compressed":           {data: encode(t, failure("Thanks ???!")), compressed: true, text: "Thanks \uFFFD!"},
		"large":                {data: encode(t, failure(strings.Repeat("x", 3<<20))), code: codes.ResourceExhausted, text: "exceeds the limit of 1000"},
		"large and compressed": {data: encode(t, failure(strings.Repeat("x", 2*limit))), compressed: true, code: codes.ResourceExhausted, text: "exceeds the limit of 1000"},
		"malformed":            {data: append(encode(t, failure("")), 3<<3|2, 1, 0xff), code: codes.InvalidArgument, text: "the result of the activity cannot be decoded"},
	} {
		t.Run(name, func(t *testing.T) {
			var options []grpc.CallOption
			if c.compressed {
				options = append(options, grpc.UseCompressor(gzip.Name))
			}
			raw := new(emptypb.Empty)
			raw.ProtoReflect().SetUnknown(c.data)
			err := conn.Invoke(t.Context(), "/TaskHubSidecarService/CompleteActivityTask", raw, new(emptypb.Empty), options...)
			require.Equal(t, c.code, status.Code(err), err)
			require.Len(t, h.results, 1)
			res := <-h.results
			assert.Equal(t, []any{"a", int32(-7), "t"}, []any{res.GetInstanceId(), res.GetTaskId(), res.GetCompletionToken()})
			assert.Contains(t, res.GetFailureDetails().GetErrorMessage()+res.GetFailureDetails().GetInnerFailure().GetStackTrace().GetValue(), c.text)
		})
	}
}

func FuzzRead(f *testing.F) {
	f.Add(encode(f, failure("???")), 10)
	f.Add(encode(f, &protos.WorkflowResponse{InstanceId: "a", CustomStatus: wrapperspb.String("???")}), 100)
	f.Add([]byte("\x0a\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01"), 0)
	f.Fuzz(func(t *testing.T, data []byte, limit int) {
		for _, response := range []proto.Message{new(protos.ActivityResponse), new(protos.WorkflowResponse)} {
			sound := proto.CloneOf(response)
			refusal, err := read(bytes.NewReader(data), len(data), limit, response)
			require.NoError(t, err)
			_, err = proto.Marshal(response)
			require.NoError(t, err)
			if len(data) <= limit && proto.Unmarshal(data, sound) == nil {
				require.NoError(t, refusal)
				require.True(t, proto.Equal(sound, response))
			}
		}
	})
}
