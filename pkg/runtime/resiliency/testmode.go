package resiliency

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
)

var _ testapi.Drainer = (*Rules)(nil)

// InRealTime returns the policies with the declared pauses between retries, which "dapr test" otherwise shortens. p may
// be nil.
func (p *Policies) InRealTime() *Policies {
	if p == nil || p.Retry == nil {
		return p
	}
	policies, retry := *p, *p.Retry
	retry.Wait, policies.Retry = p.matching.Wait, &retry
	return &policies
}

// Drain implements testapi.Drainer. It replaces all circuit breakers by closed ones.
func (r *Rules) Drain(context.Context) (int, error) {
	r.mu.Lock()
	clear(r.breakers)
	r.mu.Unlock()
	if d := r.current.Load(); d != nil { // its caches have the old ones
		r.current.CompareAndSwap(d, &declared{
			timeouts: d.timeouts, retries: d.retries, breakers: d.breakers, apps: d.apps, actors: d.actors, components: d.components,
		})
	}
	return 0, nil
}
