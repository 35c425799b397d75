// Package consul is the name resolution with HashiCorp Consul. It reads the same configuration as the driver of the
// component library, and registers the same service.
//
// That driver waits for ever for a silent agent, fails every call while the agent is away, chooses a vanished replica
// until Consul has noticed, and never registers again at an agent that has lost its services.
package consul

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	contrib "github.com/dapr/components-contrib/nameresolution"
	"github.com/hashicorp/consul/api"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
)

const (
	// requestTimeout limits each request that is not a blocking query.
	requestTimeout = deadpeer.Limit
	// maxResponse is the size limit of a response of the agent, in bytes.
	maxResponse = 32 << 20
)

type resolver struct {
	log    *slog.Logger
	claims *claims

	settings settings
	client   *api.Client
	http     *http.Client

	life    context.Context //nolint:containedctx // lookups outlive the calls that have started them
	end     context.CancelFunc
	running sync.WaitGroup

	mu   sync.Mutex
	apps map[string]*app
	// stale limits the warnings about an agent that does not respond.
	stale rate.Sometimes
}

// Factory returns the factory for all resolvers of a process.
func Factory() component.Factory[contrib.Resolver] {
	shared := &claims{count: make(map[string]int)}
	return func(log *slog.Logger) contrib.Resolver {
		return &resolver{log: log, claims: shared, apps: make(map[string]*app), stale: rate.Sometimes{Interval: time.Minute}}
	}
}

// Init registers the sidecar if the configuration says so. It fails if the agent refuses that, but not if the agent is
// away or has not joined its cluster: on a machine that boots, the sidecar may start first.
func (r *resolver) Init(ctx context.Context, md contrib.Metadata) (err error) {
	if r.settings, err = readSettings(md); err != nil {
		return err
	}
	for _, warning := range r.settings.warnings {
		r.log.Warn("name resolution with Consul: " + warning)
	}
	if err := dryrun.Stop(ctx); err != nil {
		return err
	}
	if err := r.connect(); err != nil {
		return err
	}
	r.life, r.end = context.WithCancel(context.WithoutCancel(ctx))
	if r.settings.service == nil {
		return nil
	}
	r.claims.add(r.claim())
	err = r.register(ctx)
	final := false
	if isRefusal(err) && r.hasLeader(ctx) { // without one, an agent cannot resolve a token, and denies it
		err = r.register(ctx) // it may have joined in between
		final = isRefusal(err)
	}
	if final {
		r.claims.remove(r.claim())
		r.end()
		r.http.CloseIdleConnections()
		return fmt.Errorf("the agent at %s refuses the service %s; check the configuration, and that the token has service:write: %w",
			r.settings.client.Address, r.settings.service.Name, err)
	}
	registered := err == nil
	r.running.Go(func() { r.stayRegistered(r.life, registered) })
	return nil
}

// connect makes the client, which takes what the configuration leaves out from the variables CONSUL_*.
func (r *resolver) connect() (err error) {
	config := r.settings.client
	config.Transport = api.DefaultConfig().Transport
	config.Transport.DialContext = deadpeer.Dial
	if r.client, err = api.NewClient(config); err != nil {
		return fmt.Errorf("configuration.client: %w", err)
	}
	r.http = config.HttpClient
	r.http.Transport = limited{r.http.Transport.(*http.Transport)}
	return nil
}

// limited is a transport whose responses have at most maxResponse bytes.
type limited struct{ *http.Transport }

// RoundTrip implements http.RoundTripper.
func (l limited) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := l.Transport.RoundTrip(req)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, maxResponse)
	}
	return resp, err
}

// Close stops all requests, and deregisters the sidecar if the configuration says so.
func (r *resolver) Close() error {
	if r.end == nil {
		return nil
	}
	r.mu.Lock()
	wasOpen := r.life.Err() == nil
	r.end()
	r.mu.Unlock()
	r.running.Wait()
	defer r.http.CloseIdleConnections()
	if !wasOpen || r.settings.service == nil {
		return nil
	}
	if last := r.claims.remove(r.claim()); !last || !r.settings.deregister {
		return nil
	}
	const limit = 3 * time.Second // the sidecar is about to end
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	err := r.client.Agent().ServiceDeregisterOpts(r.settings.serviceID(), new(api.QueryOptions).WithContext(ctx))
	if err != nil && !isMissing(err) {
		r.log.Warn("the service stays in Consul, where its health check will fail", "service", r.settings.serviceID(), "error", err)
	}
	return nil
}

// hasLeader reports whether the agent reaches the leader of its cluster. That question needs no token.
func (r *resolver) hasLeader(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	leader, err := r.client.Status().LeaderWithQueryOptions(new(api.QueryOptions).WithContext(ctx))
	return leader != "" || isRefusal(err) // a proxy in front of the agent may refuse every request
}

func isRefusal(err error) bool {
	status, ok := errors.AsType[api.StatusError](err)
	return ok && status.Code < http.StatusInternalServerError && status.Code != http.StatusTooManyRequests
}

func isMissing(err error) bool {
	status, ok := errors.AsType[api.StatusError](err)
	return ok && status.Code == http.StatusNotFound
}
