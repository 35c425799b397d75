package consul

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	contrib "github.com/dapr/components-contrib/nameresolution"
	"github.com/hashicorp/consul/api"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/nameresolution"
)

const (
	// cacheTime is how long a response is used with useCache, and the pause between lookups that fail.
	cacheTime = time.Second
	// patience is how long a call waits for the agent if an earlier response is known.
	patience = time.Second
	// avoidTime is how long a replica that has failed is the last choice. The default health check notices the
	// failure within its interval of 15 seconds and its time-out of 10.
	avoidTime = 30 * time.Second
)

// app is what the resolver knows about the sidecars of one app. resolver.mu guards it.
type app struct {
	addresses []string // the last response, sorted
	turn      int
	failed    map[string]time.Time

	asked   time.Time // the end of the last lookup
	failing bool      // the agent has not responded to the last lookup, or is late with the running one
	err     error     // that of the last lookup
	// lookup is closed at the end of the running lookup, which all calls share. It is nil if none is running.
	lookup chan struct{}
}

// ResolveID returns the address of a healthy sidecar of the app. As in Dapr, the namespace has no part in it.
func (r *resolver) ResolveID(ctx context.Context, req contrib.ResolveRequest) (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.life.Err() != nil {
		return "", errors.New("the name resolution is closed")
	}
	a := r.apps[req.ID]
	if a == nil {
		a = &app{turn: rand.IntN(1 << 16), failed: make(map[string]time.Time)}
		r.apps[req.ID] = a
	}
	known := len(a.addresses) > 0
	recent := known && time.Since(a.asked) < cacheTime
	if recent && (r.settings.useCache || a.failing) {
		return a.next(), nil
	}
	done := r.startLookup(req.ID, a)
	if known && a.failing {
		return a.next(), nil
	}

	var late <-chan time.Time
	if known {
		late = time.After(patience)
	}
	r.mu.Unlock()
	select {
	case <-done:
	case <-late:
	case <-ctx.Done():
	}
	r.mu.Lock()
	switch {
	case ctx.Err() != nil:
		return "", ctx.Err()
	case len(a.addresses) == 0:
		return "", a.err
	case a.lookup == done:
		a.failing = true
	}
	return a.next(), nil
}

// startLookup returns the app's running lookup, or starts one. The caller holds r.mu.
func (r *resolver) startLookup(id string, a *app) chan struct{} {
	if a.lookup != nil {
		return a.lookup
	}
	a.lookup = make(chan struct{})
	r.running.Go(func() {
		addresses, responded, err := r.ask(id)
		r.mu.Lock()
		defer r.mu.Unlock()
		close(a.lookup)
		a.err = err
		a.lookup = nil
		a.asked = time.Now()
		a.failing = !responded
		if responded {
			a.addresses = addresses
			maps.DeleteFunc(a.failed, func(_ string, at time.Time) bool { return time.Since(at) > avoidTime })
		}
		if len(a.addresses) == 0 {
			delete(r.apps, id) // callers choose the names, so only those of real apps may stay
		} else if !responded && r.life.Err() == nil {
			r.stale.Do(func() { r.log.Warn("Consul does not respond, so calls use its last response", "app", id, "error", err) })
		}
	})
	return a.lookup
}

// ask returns the addresses of the app's healthy sidecars, or an error. Its code lets the caller try again, because
// the app or the agent may be restarting.
func (r *resolver) ask(id string) (addresses []string, responded bool, err error) {
	ctx, cancel := context.WithTimeout(r.life, requestTimeout)
	defer cancel()
	const onlyPassing = true
	entries, _, err := r.client.Health().Service(id, "", onlyPassing, r.settings.query.WithContext(ctx))
	if err != nil {
		return nil, false, status.Errorf(codes.Unavailable, "cannot ask the Consul agent at %s for the app %s: %v", r.settings.client.Address, id, err)
	}
	if len(entries) == 0 && r.inMaintenance(ctx, id) {
		none := status.Errorf(codes.Unavailable, "no healthy services found with AppID '%s': it is in maintenance mode, which `consul maint -disable` ends", id)
		return nil, true, fmt.Errorf("%w: %w", nameresolution.ErrOutOfService, none)
	}
	if len(entries) == 0 {
		return nil, true, status.Errorf(codes.Unavailable, "no healthy services found with AppID '%s': "+
			"check in Consul that it is registered, that its health checks pass, and that the token may read it and its node", id)
	}
	for _, e := range entries {
		if e == nil || e.Service == nil || e.Node == nil {
			continue
		}
		host, port := cmp.Or(e.Service.Address, e.Node.Address), e.Service.Meta[r.settings.portKey]
		if host != "" && port != "" {
			addresses = append(addresses, net.JoinHostPort(host, port))
		}
	}
	if len(addresses) == 0 {
		return nil, true, fmt.Errorf("target service AppID '%s' found but %s missing from meta: set it to the sidecar's --dapr-internal-grpc-port", id, r.settings.portKey)
	}
	slices.Sort(addresses)
	return slices.Compact(addresses), true, nil
}

// inMaintenance reports whether an operator has put a sidecar of the app, or its node, into maintenance mode.
func (r *resolver) inMaintenance(ctx context.Context, id string) bool {
	const onlyPassing = false
	entries, _, _ := r.client.Health().Service(id, "", onlyPassing, r.settings.query.WithContext(ctx)) // the next lookup asks again
	return slices.ContainsFunc(entries, func(e *api.ServiceEntry) bool { return e != nil && e.Checks.AggregatedStatus() == api.HealthMaint })
}

// next returns the addresses in turn, without those that have failed lately. If all have, it returns the one whose
// failure is the oldest.
func (a *app) next() string {
	for range a.addresses {
		a.turn++
		address := a.addresses[a.turn%len(a.addresses)]
		if at, failed := a.failed[address]; !failed || time.Since(at) > avoidTime {
			return address
		}
	}
	return slices.MinFunc(a.addresses, func(x, y string) int { return a.failed[x].Compare(a.failed[y]) })
}

// Invalidate implements nameresolution.Invalidator.
func (r *resolver) Invalidate(appID, _, address string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if a := r.apps[appID]; a != nil {
		a.failed[address] = time.Now()
	}
}
