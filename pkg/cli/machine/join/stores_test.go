//go:build !windows

package join_test

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

const daprService = "/dapr.proto.runtime.v1.Dapr/"

// fields are the strings and messages of a message, by their numbers. The types of these APIs are internal to the runtime.
type fields map[protowire.Number]string

func (f fields) String() string {
	var encoded []byte
	for number, value := range f {
		encoded = protowire.AppendString(protowire.AppendTag(encoded, number, protowire.BytesType), value)
	}
	return string(encoded)
}

func (f fields) message() proto.Message {
	m := new(emptypb.Empty)
	m.ProtoReflect().SetUnknown([]byte(f.String()))
	return m
}

// first returns the field with the number 1, with which an encoded message must begin.
func first(t *testing.T, encoded []byte) []byte {
	t.Helper()
	number, _, n := protowire.ConsumeTag(encoded)
	require.EqualValues(t, 1, number)
	value, _ := protowire.ConsumeBytes(encoded[n:])
	return value
}

// beginUpload sends all of a file over gRPC, but does not end the stream.
func (l *laptop) beginUpload(ctx context.Context, name, content string) grpc.ClientStream {
	stream, err := l.Conn.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, daprService+"SetBinaryFileAlpha1")
	require.NoError(l.T, err)
	require.NoError(l.T, stream.SendMsg(fields{1: fields{1: "files", 2: name}.String()}.message()))
	for seq, data := range slices.Collect(slices.Chunk([]byte(content), 1<<20)) {
		payload, err := proto.Marshal(&commonv1.StreamPayload{Data: data, Seq: uint64(seq)})
		require.NoError(l.T, err)
		if stream.SendMsg(fields{2: string(payload)}.message()) != nil {
			break // RecvMsg has the status
		}
	}
	return stream
}

func (l *laptop) upload(name, content string) error {
	stream := l.beginUpload(l.T.Context(), name, content)
	require.NoError(l.T, stream.CloseSend())
	return stream.RecvMsg(new(emptypb.Empty))
}

func (l *laptop) download(name string) string {
	stream, err := l.Conn.NewStream(l.T.Context(), &grpc.StreamDesc{ServerStreams: true}, daprService+"GetBinaryFileAlpha1")
	require.NoError(l.T, err)
	require.NoError(l.T, stream.SendMsg(fields{1: "files", 2: name}.message()))
	require.NoError(l.T, stream.CloseSend())
	var content []byte
	for {
		response, payload := new(emptypb.Empty), new(commonv1.StreamPayload)
		err := stream.RecvMsg(response)
		if errors.Is(err, io.EOF) {
			return string(content)
		}
		require.NoError(l.T, err)
		require.NoError(l.T, proto.Unmarshal(first(l.T, response.ProtoReflect().GetUnknown()), payload))
		content = append(content, payload.GetData()...)
	}
}

// bestID returns the ID of the first hit of a search or a vector query over gRPC.
func (l *laptop) bestID(method string, request fields) string {
	response := new(emptypb.Empty)
	require.NoError(l.T, l.Conn.Invoke(l.T.Context(), daprService+method, request.message(), response))
	hit := first(l.T, response.ProtoReflect().GetUnknown())
	return string(first(l.T, first(l.T, hit)))
}

func TestFilesSearchAndVectors(t *testing.T) {
	t.Parallel()
	const component = "---\napiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: %s}\nspec: {type: %s, version: v1, metadata: [{name: %s, value: %q}]}\n"
	const files = "/v1.0-alpha1/binarystore/files/"
	s, dir := newSystem(t), t.TempDir()
	s.resources += fmt.Sprintf(component, "files", "binarystore.localstorage", "rootPath", dir) +
		fmt.Sprintf(component, "texts", "search.sqlite", "connectionString", filepath.Join(dir, "texts.db")) +
		fmt.Sprintf(component, "near", "vector.sqlite", "connectionString", filepath.Join(dir, "near.db"))
	l := mustOpen(t, s.target(s.pod(joinapi.ModeDeployed)), &app{name: "one"})

	random := make([]byte, 20<<20) // five times the limit of a body or a message
	rand.Read(random)
	content := string(random)
	l.Call(http.MethodPost, files+"2026/a%20b", content).Is(t, http.StatusNoContent, "")
	require.NoError(t, l.upload("grpc", content))
	for _, got := range []string{l.download("2026/a b"), l.Call(http.MethodGet, files+"grpc", "").Body} {
		require.Equal(t, sha256.Sum256(random), sha256.Sum256([]byte(got)), "%d bytes", len(got))
	}
	require.Equal(t, http.StatusConflict, l.Call(http.MethodPost, files+"grpc", content).Status)
	require.Equal(t, codes.AlreadyExists, status.Code(l.upload("grpc", content)))

	// The session must not turn an upload that breaks off into one that has ended.
	awaitUploads := func(want int) {
		eventually.True(t, func() bool {
			parts, _ := filepath.Glob(filepath.Join(dir, "v1", "uploads", "*.part"))
			return len(parts) == want
		}, "the store has %d running uploads", want)
	}
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	l.beginUpload(ctx, "broken", content)
	body := io.MultiReader(strings.NewReader(content), iotest.ErrReader(io.ErrClosedPipe))
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPut, l.URL+files+"broken", body)
	require.NoError(t, err)
	_, err = l.Client.Do(request)
	require.Error(t, err)
	awaitUploads(1)
	leave()
	awaitUploads(0)
	require.Equal(t, http.StatusNotFound, l.Call(http.MethodGet, files+"broken", "").Status)

	post := func(path, body string) string {
		a := l.Call(http.MethodPost, "/v1.0-alpha1/"+path, body)
		require.Equal(t, http.StatusOK, a.Status, a.Body)
		return a.Body
	}
	post("search/texts/indexes/i", "")
	post("search/texts/indexes/i/documents", `{"documents": [{"id": "empty", "content": "e30="}, {"id": "drink", "content": "eyJhIjoidGVhIn0="}]}`) // {"a":"tea"}
	require.Contains(t, post("search/texts/indexes/i/query", `{"query": {"text": "tea"}}`), `"drink"`)
	require.Equal(t, "drink", l.bestID("SearchAlpha1", fields{1: "texts", 2: "i", 3: fields{1: "tea"}.String()}))

	post("vector/near/collections/c", `{"dimensions": 2}`)
	post("vector/near/collections/c/vectors", `{"records": [{"id": "east", "values": [1, 0]}, {"id": "north", "values": [0, 1]}]}`)
	require.Contains(t, post("vector/near/collections/c/query", `{"query": {"vector": {"values": [0, 2]}, "topK": 1}}`), `"north"`)
	const north = "\x00\x00\x00\x00\x00\x00\x80\x3f" // 0 and 1 as packed floats
	require.Equal(t, "north", l.bestID("QueryVectorsAlpha1", fields{1: "near", 2: "c", 3: fields{1: fields{2: north}.String()}.String()}))
}
