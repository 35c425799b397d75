// Package local starts, asks and stops the service that runs once for all apps of a user: the message
// broker, the embedded Redis, the store of traces, the certificate authority, placement and the scheduler.
package local

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/protocol/localbroker"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/disk"
	"github.com/hyperdapr/dapr/pkg/system/environ"
)

const (
	// Timeout is the time in which the local service must start or end.
	Timeout = 30 * time.Second
	// localPause is the least time between two starts of the local service. It doubles after each start
	// that fails, up to longestLocalPause.
	localPause, longestLocalPause = 500 * time.Millisecond, 4 * time.Second
)

// usesBroker reports whether a component needs the broker of the local service.
func usesBroker(components []*resource.Component) bool {
	return slices.ContainsFunc(components, func(c *resource.Component) bool {
		return slices.ContainsFunc(c.Spec.Metadata, func(p resource.NameValuePair) bool { return p.EnvRef == localbroker.URLVariable })
	})
}

// need is a port of this machine on which an app expects a server.
type need struct {
	port int
	// component expects a Redis server. It is empty for a port that gets traces.
	component string
}

// path starts the embedded server.
func (n need) path() string {
	if n.component == "" {
		return "/traces/" + strconv.Itoa(n.port)
	}
	return "/redis/" + strconv.Itoa(n.port)
}

// needsRedis returns the needs of the components, one for each port.
func needsRedis(components []*resource.Component) []need {
	var all []need
	for _, c := range components {
		port := RedisPort(c)
		if port != 0 && !slices.ContainsFunc(all, func(n need) bool { return n.port == port }) {
			all = append(all, need{port, c.Name()})
		}
	}
	return all
}

// RedisPort returns the port on this machine where a component expects a single Redis server
// without TLS, or 0. Start starts an embedded Redis there if nothing listens, and no Redis server ever has.
func RedisPort(c *resource.Component) int {
	if !strings.HasSuffix(strings.ToLower(c.Spec.Type), ".redis") {
		return 0
	}
	port := 0
	for _, p := range c.Spec.Metadata {
		if p.Value == nil {
			continue
		}
		value := string(*p.Value)
		switch strings.ToLower(p.Name) {
		case "redishost":
			if host, text, _ := net.SplitHostPort(value); freeport.IsLoopback(host) {
				port, _ = strconv.Atoi(text) // the sidecar reports a wrong port
			}
		case "enabletls", "failover":
			if on, _ := strconv.ParseBool(value); on {
				return 0
			}
		case "redistype":
			if strings.EqualFold(value, "cluster") {
				return 0
			}
		}
	}
	return port
}

// Use is what one app uses of the local service. Set the fields up to Warn, and call Start.
type Use struct {
	Layout layout.Layout
	// Program is the program of the control plane, and Env its environment. Without Program, the caller
	// runs the service and its embedded servers, and none of them is started.
	Program string
	Env     []string
	// Config is the file of the app's Configuration, or "".
	Config     string
	Components []*resource.Component
	// NoLocalRedis prevents the embedded Redis.
	NoLocalRedis bool
	// Info and Warn print status lines. They are called from several goroutines, until Close returns.
	Info, Warn func(text string)

	// SidecarEnv and SidecarArgs tell the sidecar where the broker and the certificate authority
	// are. Start sets them.
	SidecarEnv, SidecarArgs []string
	// stops has a function for each time that the app has come to need more of the service.
	stops []func()
	// following tells that FollowReloads was called. stopFollowing ends that, or is nil.
	following     bool
	stopFollowing func()
	// seen has the paths of all needs so far, and hasBroker tells that the broker was one.
	seen      []string
	hasBroker bool
}

// Close ends the use. The service ends when no app uses it.
func (u *Use) Close() {
	if u.stopFollowing != nil {
		u.stopFollowing()
	}
	for _, stop := range u.stops {
		stop()
	}
}

// needs returns the ports of this machine on which the app expects a server for the first time, and nothing listens.
func (u *Use) needs(components []*resource.Component, c *resource.Configuration) []need {
	if u.Program == "" {
		return nil
	}
	all := needsRedis(components)
	for _, port := range tracePorts(c) {
		all = append(all, need{port: port})
	}
	all = slices.DeleteFunc(u.unseen(all), func(n need) bool { return n.component != "" && !u.mayEmbedRedis(n) })
	// If the service runs, it may itself be what responds.
	running := localservice.Running(u.Layout.LocalService())
	return slices.DeleteFunc(all, func(n need) bool {
		return !running && freeport.Answers(net.JoinHostPort("localhost", strconv.Itoa(n.port)))
	})
}

// mayEmbedRedis reports whether the embedded Redis may serve a component that expects Redis. It warns if the app
// will not find the data that it had the last time.
func (u *Use) mayEmbedRedis(n need) bool {
	dir := u.Layout.LocalService()
	data, mark := localservice.RedisData(dir, n.port), localservice.RedisMark(dir, n.port)
	switch found := localservice.ProbeRedis(n.port); {
	case found == localservice.RealRedis:
		if err := localservice.MarkRedis(dir, n.port); err != nil {
			u.Warn(fmt.Sprintf("The embedded Redis may take port %d while its Redis server is down (to prevent this: --local-redis=false): %v", n.port, err))
		}
		if info, err := os.Stat(data); err == nil && info.Size() > 0 {
			u.Warn(fmt.Sprintf("The component %s uses the Redis server on port %d, which does not have the data that apps saved in the embedded Redis. "+
				"To get that data back, stop the server and delete %s. To discard it, delete %s", n.component, n.port, mark, data))
		}
	case !u.NoLocalRedis && !layout.Exists(mark):
		return true
	case found == localservice.StandInRedis:
		u.Warn(fmt.Sprintf("The component %s uses the embedded Redis, not a Redis server: another app has started it on port %d. Stop all apps to free the port", n.component, n.port))
	case !u.NoLocalRedis:
		u.Warn(fmt.Sprintf("The Redis server on port %d, which the component %s needs, does not respond: start it. "+
			"The embedded Redis would not have its data. To use the embedded Redis anyway, delete %s", n.port, n.component, mark))
	}
	return false
}

// Start starts what the app needs of the local service, and starts it again if it ends
// before Close. It returns an error only if the app needs mTLS: without the rest of the service,
// the app can still use its other components.
//
// The use lasts until Close, because a sidecar that is being stopped still sends its last spans. The end
// of running only interrupts Start and prevents restarts.
func (u *Use) Start(running context.Context) error {
	config := u.configuration()
	mtls := wantsMTLS(config)
	if mtls && environ.Get(u.Env, trustAnchors) != "" {
		u.useOwnAuthority(config.Spec.MTLS.SentryAddress)
		mtls = false
	}
	return u.provide(running, u.Components, config, mtls)
}

// configuration reads the app's Configuration.
func (u *Use) configuration() *resource.Configuration {
	if u.Config != "" {
		if c, err := resource.LoadConfiguration(resource.EnvIn(u.Env), u.Config); err == nil { // the sidecar reports the error
			return c
		}
	}
	return resource.NewConfiguration()
}

// provide is Start for the needs that the app did not have before.
func (u *Use) provide(running context.Context, components []*resource.Component, config *resource.Configuration, mtls bool) error {
	broker := !u.hasBroker && usesBroker(components) && environ.Get(u.Env, localbroker.URLVariable) == ""
	u.hasBroker = u.hasBroker || broker
	needs := u.needs(components, config)
	if !broker && len(needs) == 0 && !mtls {
		return nil
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(running))
	detach := context.AfterFunc(running, cancel)
	defer detach()
	// A sidecar that started without the service would never learn the broker's address.
	var s localservice.Service
	var wait func()
	err := disk.Retry(ctx, func() (err error) {
		s, wait, err = u.openServices(ctx, needs)
		return err
	}, func(err error) { u.Warn(fmt.Sprintf("Waiting to start the local service: %v", err)) })
	if err != nil && u.following {
		cancel()
		return err // the sidecar logs it
	}
	if err != nil && ctx.Err() == nil {
		u.Warn(fmt.Sprintf("The message broker, the embedded Redis and the trace collector did not start, so some components and traces will not work: %v", err))
	}
	var authority localservice.Authority
	if err == nil && mtls {
		authority, err = openAuthority(ctx, s)
		u.useAuthority(authority)
	}
	if err != nil {
		cancel()
		if !mtls {
			return nil // the warning above has it
		}
		return fmt.Errorf("spec.mtls.enabled is true in %s, but there is no certificate authority: %w", u.Config, err)
	}
	if broker && !u.following { // else the sidecar runs already, and reads both from the service's directory
		u.SidecarEnv = append(u.SidecarEnv, localbroker.URLVariable+"=nats://"+s.Broker, localbroker.KeyVariable+"="+s.BrokerKey)
	}
	done := make(chan struct{})
	first := len(u.stops) == 0
	u.stops = append(u.stops, func() {
		cancel()
		<-done
	})
	go func() {
		defer close(done)
		u.keepServices(ctx, running, needs, wait, func(now localservice.Service) {
			if first {
				u.Warn("The local service had ended and was started again")
			}
			if broker && now.Broker != s.Broker {
				u.Warn("Another program has taken the port of the message broker: start this app again to publish and receive events")
			}
			if mtls {
				if again, err := openAuthority(ctx, now); err != nil || again.Address != authority.Address {
					u.Warn("The certificate authority has moved or does not respond. Restart this app before its certificate expires (within a day)")
				}
			}
		})
	}()
	return nil
}

// keepServices starts the local service again each time it ends, and then calls started, until ctx or running
// ends. wait returns when the service or ctx ends.
func (u *Use) keepServices(ctx, running context.Context, needs []need, wait func(), started func(localservice.Service)) {
	var earliest time.Time // of the next start
	pauses := backoff.Doubling{First: localPause, Longest: longestLocalPause}
	for warned := false; ; earliest = time.Now().Add(pauses.Next()) {
		wait()
		backoff.Sleep(ctx, time.Until(earliest))
		if ctx.Err() != nil || running.Err() != nil || !layout.Exists(u.Layout.LocalService()) { // the user has deleted it
			return
		}
		// A Redis server may have taken the port of an embedded Redis.
		needs = slices.DeleteFunc(needs, func(n need) bool { return n.component != "" && !u.mayEmbedRedis(n) })
		now, ended, err := u.openServices(ctx, needs)
		if err != nil {
			if !warned && ctx.Err() == nil {
				u.Warn(fmt.Sprintf("The local service (message broker, embedded Redis and trace collector) does not run. Trying again every few seconds: %v", err))
			}
			wait, warned = func() {}, true
			continue
		}
		wait, warned = ended, false
		pauses.Reset()
		started(now)
	}
}

// openServices starts the local service, unless it runs, and its embedded servers. wait
// returns when ctx or the service has ended.
func (u *Use) openServices(ctx context.Context, needs []need) (s localservice.Service, wait func(), err error) {
	s, wait, err = startLocal(ctx, u.Layout, u.Program, u.Env)
	if err != nil {
		return s, nil, err
	}
	for _, n := range needs {
		var response localservice.Server
		err := s.Call(ctx, http.MethodPut, n.path(), &response)
		switch {
		case err != nil:
			u.Warn(fmt.Sprintf("The embedded server for port %d did not start: %v", n.port, err))
		case response.Started && n.component != "":
			u.Info(fmt.Sprintf("No Redis server runs on port %d, which the component %s needs: using the embedded Redis (to prevent this: --local-redis=false)", n.port, n.component))
		case n.component != "":
			u.mayEmbedRedis(n) // a Redis server may have been quicker
		}
	}
	return s, wait, nil
}
