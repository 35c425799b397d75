package wire

import (
	"net/http"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// Dapr's messages have no place for the trailer of a request, or for one that is known only after the
// body. Sidecars of this project add fields for them, which other sidecars ignore.
const (
	// requestTrailer, in an InternalInvokeRequest, has the announced names, in the form of a header.
	requestTrailer = 1000
	// requestReadsTrailer, in a request on a direct connection, says that the client knows the frame with a trailer.
	requestReadsTrailer = 1001
	// requestRawPath, in an InternalInvokeRequest, is app.Request.RawPath. It is no header, so that an app
	// cannot set it.
	requestRawPath = 1010
	// streamTrailer is the trailer, in the last message of a stream. That message has an empty payload.
	streamTrailer = 1000
)

// HasValues reports whether a trailer has more than announced names.
func HasValues(trailer http.Header) bool {
	for _, values := range trailer {
		if len(values) > 0 {
			return true
		}
	}
	return false
}

// AppendTrailer appends the fields that ParseTrailer reads.
func AppendTrailer(b []byte, trailer http.Header) []byte {
	return appendHeader(b, streamTrailer, trailer)
}

// ParseTrailer adds the fields streamTrailer of a message to a trailer, unless that is nil.
func ParseTrailer(message []byte, trailer http.Header) error {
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

// ReadsTrailer reports whether a valid request has the field requestReadsTrailer.
func ReadsTrailer(request string) bool {
	for f, err := range fields(request) {
		if err == nil && f.num == requestReadsTrailer {
			return true
		}
	}
	return false
}

// TrailerOf returns the trailer of a response whose body follows, for the values that come after that.
func TrailerOf(resp *app.Response) http.Header {
	if resp.Trailer == nil {
		resp.Trailer = make(http.Header)
	}
	return resp.Trailer
}
