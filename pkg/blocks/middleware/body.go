package middleware

import (
	"bytes"
	"errors"
	"io"
	"net/http"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// originalBody is the body of a request before the first middleware.
type originalBody struct{ io.ReadCloser }

// restoreBody removes the mark from the original body. If middleware has replaced the body, the
// length is wrong: no middleware changes it.
func restoreBody(r *http.Request) {
	if original, same := r.Body.(*originalBody); same {
		r.Body = original.ReadCloser
		return
	}
	r.Header.Del("Content-Length")
	if r.ContentLength < 0 { // a stream: waiting for its end could take forever
		return
	}
	start := make([]byte, app.SmallBody+1)
	n, err := io.ReadFull(r.Body, start)
	start = start[:n]
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(start)), int64(n)
		return
	}
	r.ContentLength = -1
	r.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(start), r.Body), r.Body}
}
