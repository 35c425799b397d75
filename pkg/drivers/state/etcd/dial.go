package etcd

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
)

// dialOptions make the client notice a silent server, and find it soon after it is back. gRPC's own pings are at least
// 10 seconds apart, and etcd forbids them on an idle connection. But only they find a member that hangs, which would
// otherwise keep its share of the requests.
func dialOptions(endpoints []string) []grpc.DialOption {
	const connectTimeout = 20 * time.Second // the default of gRPC, which includes the handshake
	pauses := backoff.DefaultConfig
	pauses.MaxDelay = deadpeer.PingAfter
	options := []grpc.DialOption{
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: pauses, MinConnectTimeout: connectTimeout}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: deadpeer.ClientPingAfter, Timeout: deadpeer.PingTimeout}),
	}
	if slices.ContainsFunc(endpoints, needsDialerOfGRPC) {
		return options
	}
	return append(options, grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		return deadpeer.Dial(ctx, "tcp", address)
	}))
}

// needsDialerOfGRPC reports whether an endpoint is a Unix socket, or behind the proxy in HTTPS_PROXY.
func needsDialerOfGRPC(endpoint string) bool {
	if strings.HasPrefix(endpoint, "unix:") || strings.HasPrefix(endpoint, "unixs:") {
		return true
	}
	if u, err := url.Parse(endpoint); err == nil && u.Host != "" {
		endpoint = u.Host
	}
	proxy, _ := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: endpoint}}) // nil after an error
	return proxy != nil
}
