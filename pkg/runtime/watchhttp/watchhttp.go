// Package watchhttp makes the HTTP clients of libraries notice a silent server, although their dialers cannot be replaced.
package watchhttp

import (
	"context"
	"crypto/tls"
	"net"
	"net/http/httptrace"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
)

// Context returns a context whose HTTP requests apply deadpeer.Watch to their connections. A connection attempt keeps
// the limit of its library.
func Context(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
		conn := got.Conn
		if secure, ok := conn.(*tls.Conn); ok {
			conn = secure.NetConn()
		}
		if tcp, ok := conn.(*net.TCPConn); ok && needsWatch(tcp) {
			deadpeer.Watch(tcp)
		}
	}})
}
