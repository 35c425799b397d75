package joinapi

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync/atomic"
)

// OnceTransport is the transport for both directions of a session, which never repeats a request. An http.Transport
// repeats a GET, or a request with an Idempotency-Key, if a reused connection ends before the response.
type OnceTransport struct{ *http.Transport }

// writtenKey is the key of an *atomic.Bool in the context of a request. It says that the request was written.
type writtenKey struct{}

// SendOnce wraps t. It replaces t.Proxy, the only hook that runs before each attempt and can refuse it.
func SendOnce(t *http.Transport) OnceTransport {
	t.Proxy = func(r *http.Request) (*url.URL, error) {
		if written, ok := r.Context().Value(writtenKey{}).(*atomic.Bool); ok && written.Load() {
			return nil, errors.New("the connection has ended before the response")
		}
		return nil, nil
	}
	return OnceTransport{t}
}

// RoundTrip implements http.RoundTripper.
func (t OnceTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	written := new(atomic.Bool)
	ctx := httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{WroteHeaders: func() { written.Store(true) }})
	return t.Transport.RoundTrip(r.WithContext(context.WithValue(ctx, writtenKey{}, written)))
}
