package peer

import (
	"net/http"

	"google.golang.org/grpc/mem"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// Dapr's messages have no place for the trailer of a request, or for one that is known only after the
// body. Sidecars of this project add fields for them, which other sidecars ignore.
const (
	// requestTrailer, in an InternalInvokeRequest, has the announced names, in the form of a header.
	requestTrailer = 1000
	// requestReadsTrailer, in a request on a direct connection, says that the client knows kindTrailer.
	requestReadsTrailer = 1001
	// streamTrailer is the trailer, in the last message of a stream. That message has an empty payload.
	streamTrailer = 1000
)

// hasValues reports whether a trailer has more than announced names.
func hasValues(trailer http.Header) bool {
	for _, values := range trailer {
		if len(values) > 0 {
			return true
		}
	}
	return false
}

// trailerFrame returns the message that follows the last chunk of a body.
func trailerFrame(seq uint64, trailer http.Header) *frame {
	b := appendLen(nil, streamPayload, sizeVarint(payloadSeq, seq))
	b = appendVarint(b, payloadSeq, seq)
	return &frame{encoded: mem.BufferSlice{mem.SliceBuffer(appendHeader(b, streamTrailer, trailer))}}
}

// parseTrailer adds the fields streamTrailer of a message to a trailer, unless that is nil.
func parseTrailer(message []byte, trailer http.Header) error {
	if trailer == nil {
		return nil
	}
	r := headerReader{header: trailer}
	for f, err := range fields(message) {
		if err == nil && f.num == streamTrailer {
			err = r.entry(string(f.data))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// readsTrailer reports whether a valid request has the field requestReadsTrailer.
func readsTrailer(request string) bool {
	for f, err := range fields(request) {
		if err == nil && f.num == requestReadsTrailer {
			return true
		}
	}
	return false
}

// trailerOf returns the trailer of a response whose body follows, for the values that come after that.
func trailerOf(resp *app.Response) http.Header {
	if resp.Trailer == nil {
		resp.Trailer = make(http.Header)
	}
	return resp.Trailer
}
