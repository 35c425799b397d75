package deadpeer

import (
	"context"
	"net"

	"google.golang.org/grpc/credentials"
)

// Credentials returns creds with Watch applied to each connection of a gRPC client. A dialer could do the same, but
// would turn off gRPC's support for proxies and Unix sockets.
func Credentials(creds credentials.TransportCredentials) credentials.TransportCredentials {
	return watched{creds}
}

type watched struct {
	credentials.TransportCredentials
}

// ClientHandshake implements credentials.TransportCredentials.
func (w watched) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	Watch(raw)
	return w.TransportCredentials.ClientHandshake(ctx, authority, raw)
}

// Clone implements credentials.TransportCredentials.
func (w watched) Clone() credentials.TransportCredentials {
	return watched{w.TransportCredentials.Clone()}
}
