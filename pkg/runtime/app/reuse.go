package app

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
)

// mayCloseSilently reports whether the app's server may close the connection after a response without announcing it.
// uvicorn does so after a handler's exception, once it has logged the traceback. The next call would be lost unread.
func mayCloseSilently(resp *http.Response) bool {
	return resp.StatusCode == http.StatusInternalServerError && resp.ProtoMajor == 1 && !resp.Close
}

// renewedTransport is an http.Transport that does not reuse a connection which the app may close silently. The library
// cannot take one connection out of its pool, so the whole transport is replaced. Running calls are not affected.
type renewedTransport struct {
	protocol Protocol
	dial     func(ctx context.Context, network, address string) (net.Conn, error)
	current  atomic.Pointer[http.Transport]
}

func newRenewedTransport(o Options) *renewedTransport {
	t := &renewedTransport{protocol: o.Protocol, dial: o.dialer()}
	t.current.Store(t.create())
	return t
}

func (t *renewedTransport) create() *http.Transport {
	created := newTransport(t.protocol)
	created.DialContext = t.dial
	return created
}

// RoundTrip implements http.RoundTripper.
func (t *renewedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	used := t.current.Load()
	resp, err := transportRoundTrip(used, req)
	if err == nil && mayCloseSilently(resp) {
		t.current.CompareAndSwap(used, t.create())
		used.CloseIdleConnections() // also those that become idle later
	}
	return resp, err
}

// CloseIdleConnections closes the connections that no call uses.
func (t *renewedTransport) CloseIdleConnections() { t.current.Load().CloseIdleConnections() }
