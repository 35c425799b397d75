package app

import (
	"errors"
	"io"
	"net"
	"sync/atomic"
)

// DetachData is for a request to an HTTP app that may stay open after its caller has left. It moves large Data into Body.
// After abandon, the request keeps those bytes in memory only until they are sent. The request must have no Body.
func (r *Request) DetachData() (abandon func()) {
	if len(r.Data) <= SmallBody {
		return func() {}
	}
	data := r.Data
	body := &detachedBody{Reader: forgetfulReader(data)}
	body.whole.Store(&data)
	r.Data, r.Body = nil, body
	return func() { body.whole.Store(nil) }
}

// detachedBody is the Body after DetachData.
type detachedBody struct {
	io.Reader
	whole atomic.Pointer[[]byte] // nil once the request is abandoned
}

// reopen is http.Request.GetBody, with which the transport replaces a connection that the app has closed.
func (b *detachedBody) reopen() (io.ReadCloser, error) {
	data := b.whole.Load()
	if data == nil {
		return nil, errors.New("the request is not sent again, because its caller has left")
	}
	return io.NopCloser(forgetfulReader(*data)), nil
}

// forgetfulReader returns a reader that, unlike a bytes.Reader, drops its reference to data at the end.
func forgetfulReader(data []byte) io.Reader { return &net.Buffers{data} }
