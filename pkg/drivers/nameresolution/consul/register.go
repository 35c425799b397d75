package consul

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// watchTime is how long the agent holds a blocking query for the sidecar's own service.
const watchTime = time.Minute

func (r *resolver) register(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := r.client.Agent().ServiceRegisterOpts(r.settings.service, api.ServiceRegisterOpts{}.WithContext(ctx))
	if err == nil {
		r.log.Info("registered in Consul", "service", r.settings.serviceID())
	}
	return err
}

// stayRegistered registers the service whenever the agent lacks it, until the context ends. An agent loses its
// services if it restarts without its data, and drops one after deregisterCriticalServiceAfter.
func (r *resolver) stayRegistered(ctx context.Context, registered bool) {
	pauses := backoff.Doubling{First: 250 * time.Millisecond, Longest: 5 * time.Second, Jitter: true}
	var hash string
	warned := false
	for {
		var err error
		if registered {
			hash, err = r.awaitChange(ctx, hash)
			registered = !isMissing(err)
		}
		if !registered {
			err = r.register(ctx)
			registered = err == nil
		}
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			pauses.Reset()
			warned = false
		case !warned:
			warned = true
			r.log.Warn("cannot confirm the registration in Consul, so other apps may not find this one; trying again",
				"agent", r.settings.client.Address, "error", err)
		}
		if pauses.Wait(ctx) != nil {
			return
		}
	}
}

// awaitChange returns the hash of the service once it differs from the given one, or after watchTime.
func (r *resolver) awaitChange(ctx context.Context, hash string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, watchTime+2*requestTimeout) // the agent adds up to a sixteenth
	defer cancel()
	query := &api.QueryOptions{WaitHash: hash, WaitTime: watchTime}
	_, meta, err := r.client.Agent().Service(r.settings.serviceID(), query.WithContext(ctx))
	if err != nil {
		return "", err
	}
	return meta.LastContentHash, nil
}

// claims counts the open resolvers for each service. A reload opens the new resolver before it closes the old one,
// which must not deregister the service then.
type claims struct {
	mu    sync.Mutex
	count map[string]int
}

func (r *resolver) claim() string { return r.settings.client.Address + " " + r.settings.serviceID() }

func (c *claims) add(service string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.count[service]++
}

// remove reports whether that was the last claim.
func (c *claims) remove(service string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.count[service]--
	if c.count[service] > 0 {
		return false
	}
	delete(c.count, service)
	return true
}
