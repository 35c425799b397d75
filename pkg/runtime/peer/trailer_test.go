package peer

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// withTrailer answers with a body, an announced field of the trailer and another one.
func withTrailer(context.Context, *app.Request) (*app.Response, error) {
	resp := &app.Response{Status: 200, Header: http.Header{}, Trailer: http.Header{"X-Sum": nil}}
	resp.Body = app.AtEnd(io.NopCloser(strings.NewReader("body")), func() {
		resp.Trailer["X-Sum"], resp.Trailer["X-More"] = []string{"1", "2"}, []string{"\xff"}
	})
	return resp, nil
}

func TestDirectTrailer(t *testing.T) {
	s, c, to := direct(t, "", withTrailer)
	for range 2 {
		resp, err := c.Invoke(t.Context(), to, request(t, "GET", nil, 0))
		require.NoError(t, err)
		require.Equal(t, http.Header{"X-Sum": nil}, resp.Trailer)
		require.Equal(t, "body", read(t, resp))
		require.Equal(t, http.Header{"X-Sum": {"1", "2"}, "X-More": {"\xff"}}, resp.Trailer)
	}
	require.Equal(t, 1, s.connections())

	// A client that does not ask for the trailer would take its frame for an error.
	conn, err := net.Dial("tcp", to.Address)
	require.NoError(t, err)
	defer conn.Close()
	_, err = io.WriteString(conn, directPreface)
	require.NoError(t, err)
	require.NoError(t, writeBytes(conn, kindHello, nil))
	require.NoError(t, writeBytes(conn, kindRequest, appendRequest(nil, request(t, "GET", nil, 0), nil)))
	in := bufio.NewReader(conn)
	for _, want := range []kind{kindHello, kindBeginning, kindChunk, kindEnd} {
		k, _, err := readFrame(in, firstRead)
		require.NoError(t, err)
		require.Equal(t, want, k)
	}
}

// For a sidecar that does not know the field, the trailer is an empty payload with the next number.
func TestTrailerOnTheWire(t *testing.T) {
	for _, seq := range []uint64{0, 3} {
		var m internalsv1.InternalInvokeResponseStream
		require.NoError(t, proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(trailerFrame(seq, http.Header{"X": {"1"}}).encode().Materialize(), &m))
		requireEqual(t, &internalsv1.InternalInvokeResponseStream{Payload: payload(seq, "")}, &m)
	}
}

func FuzzParseTrailer(f *testing.F) {
	f.Add(appendHeader(nil, streamTrailer, http.Header{"x-a": {"1", ""}}))
	f.Fuzz(func(t *testing.T, message []byte) {
		first, second := http.Header{}, http.Header{}
		if parseTrailer(message, first) == nil {
			require.NoError(t, parseTrailer(appendHeader(nil, streamTrailer, first), second))
			require.Equal(t, first, second)
		}
	})
}
