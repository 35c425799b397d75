package wire

import (
	"net/http"
	"testing"

	internalsv1 "github.com/dapr/dapr/pkg/proto/internals/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
)

// For a sidecar that does not know the field, the trailer is an empty payload with the next number.
func TestTrailerOnTheWire(t *testing.T) {
	for _, seq := range []uint64{0, 3} {
		var m internalsv1.InternalInvokeResponseStream
		require.NoError(t, proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(AfterChunks(seq, http.Header{"X": {"1"}}), &m))
		requireEqual(t, &internalsv1.InternalInvokeResponseStream{Payload: payload(seq, "")}, &m)
	}
}

func FuzzParseTrailer(f *testing.F) {
	f.Add(appendHeader(nil, streamTrailer, http.Header{"x-a": {"1", ""}}))
	f.Fuzz(func(t *testing.T, message []byte) {
		first, second := http.Header{}, http.Header{}
		if ParseTrailer(message, first) == nil {
			require.NoError(t, ParseTrailer(appendHeader(nil, streamTrailer, first), second))
			require.Equal(t, first, second)
		}
	})
}
