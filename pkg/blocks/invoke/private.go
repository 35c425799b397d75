package invoke

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/network/socket"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/runtime/peer"
)

// privateCacheTime is how long the results of privateSidecars are cached. It ends before the first built-in retry.
const privateCacheTime = 900 * time.Millisecond

// privateSidecars finds the secrets that the sidecars of "dapr run" require, for resolvers that return only an address.
// It is safe for concurrent use.
type privateSidecars struct {
	registry string // empty if there is none

	mu      sync.Mutex
	cache   map[peer.Target]peer.Target
	expires time.Time
}

// complete adds the secret to a target that is a private sidecar of this user. It returns other targets unchanged.
func (p *privateSidecars) complete(ctx context.Context, to peer.Target) peer.Target {
	if p.registry == "" || to.Secret != "" {
		return to
	}
	p.mu.Lock()
	if time.Until(p.expires) <= 0 {
		p.cache = make(map[peer.Target]peer.Target)
		p.expires = time.Now().Add(privateCacheTime)
	}
	completed, cached := p.cache[to]
	p.mu.Unlock()
	if cached {
		return completed
	}
	completed = p.find(ctx, to)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cache[to] = completed
	return completed
}

func (p *privateSidecars) find(ctx context.Context, to peer.Target) peer.Target {
	host, port, err := net.SplitHostPort(to.Address)
	if err != nil {
		return to
	}
	all, _ := instances.Find(p.registry, to.AppID) // a sidecar that misses its secret says so
	i := slices.IndexFunc(all, func(i instances.Instance) bool { return i.Address == to.Address })
	if i < 0 {
		i = slices.IndexFunc(all, func(i instances.Instance) bool {
			return i.Secret != "" && strings.HasSuffix(i.Address, ":"+port) && isThisMachine(ctx, host)
		})
	}
	if i >= 0 {
		// A secret goes only to its registered address, whatever a name server says later.
		to.Address, to.Secret = all[i].Address, all[i].Secret
	}
	return to
}

func isThisMachine(ctx context.Context, host string) bool {
	addresses, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // the call reports an unknown name
	return slices.ContainsFunc(addresses, socket.OwnAddresses().Has)
}
