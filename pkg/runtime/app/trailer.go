package app

import (
	"io"
	"net/http"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// addTrailer makes a request end with the announced fields of the trailer. It leaves out those that HTTP
// forbids there, and Dapr's own: an app that mixes them with the header could see a forged caller.
func addTrailer(out *http.Request, trailer http.Header) {
	if len(trailer) == 0 {
		return
	}
	out.Trailer = make(http.Header, len(trailer))
	for name := range trailer {
		if httpguts.ValidHeaderFieldName(name) && httpguts.ValidTrailerHeader(name) && !strings.HasPrefix(name, "Dapr-") {
			out.Trailer[name] = nil
		}
	}
	out.TransferEncoding = []string{"chunked"} // otherwise net/http may read the body while it writes the header
	out.Body = AtEnd(out.Body, func() {
		for name := range out.Trailer {
			out.Trailer[name] = trailer[name]
		}
	})
}

// AtEnd returns a body whose Read calls f before it returns io.EOF for the first time. That is when a
// trailer gets its values.
func AtEnd(body io.ReadCloser, f func()) io.ReadCloser { return &endingBody{body, f} }

type endingBody struct {
	io.ReadCloser
	atEnd func() // nil after its call
}

func (b *endingBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err == io.EOF && b.atEnd != nil { // readers return it as it is
		b.atEnd()
		b.atEnd = nil
	}
	return n, err
}
