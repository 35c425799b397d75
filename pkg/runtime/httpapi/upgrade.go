package httpapi

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
)

// outermostKey is the context key of a request's original ResponseWriter, before any middleware has
// wrapped it.
type outermostKey struct{}

// keepOutermost lets SwitchProtocols find the connection behind middleware that wraps the writer.
func keepOutermost(rec *recorder, r *http.Request) *http.Request {
	if r.Header["Upgrade"] == nil {
		return r
	}
	return r.WithContext(context.WithValue(r.Context(), outermostKey{}, rec))
}

// SwitchProtocols responds with the status 101 and the header of w, and hijacks the connection from the
// server. The caller closes it. The handler should return at once, so that middleware, metrics and the
// span cover only the handshake. The connection has no deadlines, and the server does not wait for it.
func SwitchProtocols(w http.ResponseWriter, r *http.Request) (*Upgraded, error) {
	if outer, ok := r.Context().Value(outermostKey{}).(*recorder); ok {
		if inner, ok := w.(*recorder); ok {
			inner.status = http.StatusSwitchingProtocols
		}
		maps.Copy(outer.Header(), w.Header())
		w = outer
	}
	w.WriteHeader(http.StatusSwitchingProtocols)
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil, err
	}
	early, _ := buffered.Peek(buffered.Reader.Buffered()) // cannot fail for bytes that are there
	return &Upgraded{conn, io.MultiReader(bytes.NewReader(bytes.Clone(early)), conn)}, nil
}

// Upgraded is the connection of a client after SwitchProtocols.
type Upgraded struct {
	net.Conn
	in io.Reader
}

// Read begins with the bytes that the client has sent before the response.
func (u *Upgraded) Read(p []byte) (int, error) { return u.in.Read(p) }

// CloseWrite shuts down the writing side of the connection.
func (u *Upgraded) CloseWrite() error {
	if half, ok := u.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
