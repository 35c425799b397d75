package join

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// idleTimeout closes unused connections to a sidecar, well before the sidecar does.
	idleTimeout = time.Minute
	// idleConnections is the number of unused HTTP/1.1 connections to a sidecar that stay open.
	idleConnections = 64
	// drainTimeout is how long a sidecar that stops has for the running requests of the local app.
	drainTimeout = 5 * time.Second
)

// errNotSent is wrapped by the error of a request of which the sidecar has got nothing.
var errNotSent = errors.New("no connection to the sidecar")

// link is the session on one sidecar, with the connections to that sidecar's API.
type link struct {
	member     *member
	wire       *joinapi.Session
	http, grpc http.RoundTripper
	// requests counts the running requests of the local app.
	requests atomic.Int64
}

// newLink returns a link whose connections to the API are closed when life ends. They have no keep-alive of their
// own, so they would outlast a lost network.
func newLink(life context.Context, target Target, m *member, sidecar Sidecar, wire *joinapi.Session) *link {
	transport := func(port int) *http.Transport {
		return &http.Transport{
			DisableCompression: true, IdleConnTimeout: idleTimeout, MaxIdleConnsPerHost: idleConnections,
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				ctx, cancel := context.WithTimeout(ctx, handshakeTimeout)
				defer cancel()
				defer context.AfterFunc(life, cancel)()
				conn, err := target.Dial(ctx, sidecar, port)
				if err != nil {
					return nil, fmt.Errorf("%w: %w", errNotSent, err)
				}
				return &boundConn{Conn: conn, unbind: context.AfterFunc(life, func() { conn.Close() })}, nil
			},
		}
	}
	h2 := transport(sidecar.GRPCPort)
	h2.Protocols = new(http.Protocols)
	h2.Protocols.SetUnencryptedHTTP2(true)
	return &link{member: m, wire: wire, http: joinapi.SendOnce(transport(sidecar.HTTPPort)), grpc: h2}
}

// drain waits until the running requests have ended, but at most drainTimeout.
func (l *link) drain(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	for l.requests.Load() > 0 && ctx.Err() == nil {
		backoff.Sleep(ctx, firstPause)
	}
}

// boundConn is a connection that is closed with its link.
type boundConn struct {
	net.Conn
	unbind func() bool
}

func (c *boundConn) Close() error {
	c.unbind()
	return c.Conn.Close()
}
