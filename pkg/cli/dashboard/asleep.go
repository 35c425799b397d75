package dashboard

import (
	"context"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/scaledtozero"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/traffic"
)

// demandEvery is the shortest time between two questions to the scheduler, each of which opens a tunnel.
const demandEvery = 4 * time.Second

// sleepers are the apps of a namespace that are scaled to zero.
type sleepers struct {
	apps []scaledtozero.App
	// unknown says why they have no demand, or is nil.
	unknown error
}

// sleepers leaves out the running apps.
func (r *request) sleepers(ctx context.Context, running []traffic.App) sleepers {
	apps := attention.Sleeping(ctx, r.Source, running)
	if len(apps) == 0 {
		return sleepers{}
	}
	recent, err := r.state().sleepers.get(ctx, demandEvery, func(ctx context.Context) sleepers {
		s := sleepers{apps: slices.Clone(apps)}
		s.unknown = scaledtozero.AddDemand(ctx, s.apps, r.Source.Namespace, r.Source.Scheduler)
		return s
	})
	if err != nil {
		return sleepers{}
	}
	for i := range apps {
		if known, ok := recent.find(apps[i].ID); ok {
			apps[i].Demand = known.Demand
		}
	}
	return sleepers{apps, recent.unknown}
}

func (s sleepers) find(id string) (a scaledtozero.App, ok bool) {
	i := slices.IndexFunc(s.apps, func(a scaledtozero.App) bool { return a.ID == id })
	if i < 0 {
		return a, false
	}
	return s.apps[i], true
}

// asleepNotice is the notice of a view that needs the sidecar of an app without one. It is nil unless the app sleeps.
func (r *request) asleepNotice(ctx context.Context, id string) *notice {
	s := r.sleepers(ctx, nil)
	a, ok := s.find(id)
	if !ok {
		return nil
	}
	return &notice{
		Icon: "pause", Title: id + " is asleep", Command: a.ScaleCommand(),
		Text: attention.Asleep(a, s.unknown, time.Now()).Health.Why + " The command starts a replica. " + scaledtozero.WithKEDA + ".",
	}
}

// noneRunning is the notice of a view that needs any sidecar, if there is none.
func (r *request) noneRunning(ctx context.Context) *notice {
	if len(r.sleepers(ctx, nil).apps) == 0 {
		return r.noApps()
	}
	return &notice{
		Icon: "pause", Title: "All apps in the namespace " + r.Source.Namespace + " are asleep",
		Text: "This view needs a sidecar, and fills when an app wakes.", Link: "./", Label: "Show their demand",
	}
}
