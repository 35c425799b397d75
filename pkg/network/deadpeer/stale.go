package deadpeer

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// A DNS cache can respond with an expired record and refresh it only afterwards, as LocalDNS of AKS does for an hour.
// The address of a deleted pod is silent, so an attempt to connect would wait until its timeout.

// firstRecheck is how long an attempt to connect waits before the name is looked up again. The interval then doubles.
const firstRecheck = 100 * time.Millisecond

var errUnlisted = errors.New("the address does not respond, and DNS no longer has it")

// DialWhileListed calls dial, and cancels it as soon as listed reports that DNS no longer has the address. It calls
// listed only while dial is slow. Both must return when their context ends.
func DialWhileListed(ctx context.Context, dial func(context.Context) (net.Conn, error), listed func(context.Context) bool) (net.Conn, error) {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	watcher.Go(func() {
		for delay := firstRecheck; backoff.Sleep(ctx, delay); delay *= 2 {
			if !listed(ctx) {
				cancel(errUnlisted)
			}
		}
	})
	conn, err := dial(ctx)
	if err != nil && errors.Is(context.Cause(ctx), errUnlisted) {
		return nil, errUnlisted
	}
	return conn, err
}

// FollowDNS makes the gRPC client for "passthrough:///"+address give up an IP address that DNS no longer has. If address
// has a host name, the client then tries the new IP address at once. If the caller has looked up the IP address itself,
// origins has the "host:port" that it has resolved, and the attempt fails.
func FollowDNS(resolver *net.Resolver, address string, origins ...string) grpc.DialOption {
	if proxy, _ := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "https", Host: address}}); proxy != nil {
		return grpc.EmptyDialOption{} // a dialer would make gRPC bypass the proxy, which resolves the name itself
	}
	if len(origins) == 0 {
		origins = []string{address}
	}
	return grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) {
		var tried atomic.Pointer[string] // nil during the first lookup
		dialer := net.Dialer{Resolver: resolver, Control: func(_, to string, _ syscall.RawConn) error {
			tried.Store(new(hostOf(to)))
			return nil
		}}
		dial := func(ctx context.Context) (net.Conn, error) { return dialer.DialContext(ctx, "tcp", address) }
		listed := func(ctx context.Context) bool {
			ip := tried.Load()
			return ip == nil || mayHave(ctx, resolver, origins, *ip)
		}
		conn, err := DialWhileListed(ctx, dial, listed)
		if errors.Is(err, errUnlisted) && net.ParseIP(hostOf(address)) == nil {
			return dial(ctx) // to its end, or a distant server whose name has another address in each response would never be reached
		}
		return conn, err
	})
}

// mayHave reports whether the host of one of the addresses has the IP address, or cannot be looked up.
func mayHave(ctx context.Context, resolver *net.Resolver, addresses []string, ip string) bool {
	return slices.ContainsFunc(addresses, func(address string) bool {
		ips, err := resolver.LookupHost(ctx, hostOf(address))
		return err != nil || slices.ContainsFunc(ips, func(other string) bool { return net.ParseIP(other).Equal(net.ParseIP(ip)) })
	})
}

// hostOf returns the host of "host:port", or "" for other text.
func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return host
}
