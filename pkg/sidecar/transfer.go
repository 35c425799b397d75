package sidecar

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/protocol/backupapi"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/sidecar/health"
	"github.com/hyperdapr/dapr/pkg/sidecar/storemove"
)

// A transfer sidecar serves "dapr state export" and "import". It has the app's identity and state stores, but runs
// nothing of the app.

// limitToTransfer overrides the flags that a transfer sidecar inherits from the app's own.
func (o *Options) limitToTransfer() error {
	if o.APIToken == "" {
		return &UsageError{"--" + stateapi.ModeFlag + " gives access to all of the app's data: set DAPR_API_TOKEN"}
	}
	o.AppPort, o.AppHealthCheck = 0, false
	o.PlacementAddresses, o.placementOff = nil, true
	o.EnableMetrics, o.EnableProfiling = false, false
	o.PreStopSocket = ""
	if o.MaxBodySize >= 0 {
		o.MaxBodySize = max(o.MaxBodySize, stateapi.ModeBodyLimit)
	}
	return nil
}

// startPatience returns how long a strict start retries a component. Kubernetes restarts an app's sidecar that was faster
// than a proxy in its pod, but not one in the Job of a transfer or of "dapr run --join". Every error counts, because
// many drivers hide its cause.
func (s *Sidecar) startPatience() time.Duration {
	runsOnce := s.o.transfer || s.lookupEnv.get(joinapi.Variable) == joinapi.ModeHolder
	if runsOnce && s.o.Mode == ModeKubernetes {
		return deadpeer.LateProxyTimeout
	}
	return 0
}

// onlyForTransfer keeps the state stores, the secret stores and their policies. It removes what would filter or change the
// CLI's requests. The sidecar of a project's backup gets the binary stores in place of the state stores.
func onlyForTransfer(loaded resource.Loaded, appID string) resource.Loaded {
	stores := "state"
	if appID == backupapi.AppID {
		stores = "binarystore"
	}
	loaded.Resources = slices.DeleteFunc(slices.Clone(loaded.Resources), func(r resource.Resource) bool {
		if _, isPolicy := r.(*resource.Resiliency); isPolicy {
			return false
		}
		c, isComponent := r.(*resource.Component)
		return !isComponent || !slices.Contains([]string{stores, "secretstores"}, specOf(c).Category())
	})
	if c := loaded.Configuration; c != nil {
		c.Spec.API.Allowed, c.Spec.API.Denied = nil, nil
		c.Spec.HTTPPipeline = resource.Pipeline{}
	}
	return loaded
}

// movingApp describes this sidecar to package storemove.
func (s *Sidecar) movingApp(states *state.Block) storemove.App {
	app := storemove.App{
		Namespace: cmp.Or(s.o.Namespace, "default"), ID: s.o.AppID, States: states, Scheduler: s.scheduler, WhyNoScheduler: s.o.whyNoScheduler(),
		AcceptScheduler: s.lookupEnv.get(storemove.AcceptSchedulerVariable),
	}
	if len(s.o.SchedulerAddresses) == 0 {
		app.Scope = s.scopeOf
	}
	return app
}

// runTransfer is runParts for a transfer sidecar. It does not reload, so that all rows belong to one store.
func (s *Sidecar) runTransfer(ctx context.Context, set *resource.Settings) error {
	group, ctx := errgroup.WithContext(ctx)
	l := s.guardedListeners()
	tried := make(chan struct{})
	s.ready.Set(health.TargetServers, "starting")
	group.Go(func() error { return s.opener.Run(ctx, s.declaredIn(set), nil, func() { close(tried) }) })
	s.startScheduler(ctx, group.Go)
	each(s.blocks, func(t *storemove.Transfer) { group.Go(func() error { return t.AwaitCLI(ctx) }) })
	group.Go(func() error { return s.servers.http.Serve(ctx, l.http...) })
	if l.public != nil {
		group.Go(func() error { return s.servers.public.Serve(ctx, l.public) })
	}
	for _, unused := range append(slices.Clone(l.grpc), l.internal) {
		_ = unused.Close() // a caller is refused at once, and tries another replica
	}
	select {
	case <-tried:
		s.ready.Set(health.TargetServers, "")
		s.log.Info(fmt.Sprintf("this sidecar only transfers the app's data. HTTP server is running on port %d", portOf(l.http...)))
	case <-ctx.Done():
	}
	err := group.Wait()
	return errors.Join(err, s.closeParts(ctx))
}
