package scaledtozero

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

const (
	// demandTimeout is short, because a response without the demand is still useful.
	demandTimeout = 5 * time.Second
	// patience is how long work may wait before the app counts as stuck. KEDA polls every 30 seconds by default.
	patience = 2 * time.Minute
)

// Demand is the work that waits for a sleeping app. The JSON names are a contract with scripts.
type Demand struct {
	// Due counts jobs, reminders and timers. Held counts the calls, activities and children that other sidecars hold.
	Due  int `json:"due"`
	Held int `json:"held"`
	// Since is when the oldest of these began to wait, and NextDue is the next due time. Both can be zero.
	Since   time.Time `json:"since,omitzero"`
	NextDue time.Time `json:"nextDue,omitzero"`
	// Watched reports whether an autoscaler asks the scheduler's scaler about the app.
	Watched bool `json:"watched"`
}

// Scheduler connects to the scheduler's admin port, until stop is called.
type Scheduler func(context.Context) (conn *grpc.ClientConn, stop func(), err error)

// AddDemand sets the Demand of the apps, which List has returned for the namespace. Without apps, it does not connect.
func AddDemand(ctx context.Context, apps []App, namespace string, connect Scheduler) error {
	if len(apps) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, demandTimeout)
	defer cancel()
	conn, stop, err := connect(ctx)
	if err != nil {
		return err
	}
	defer stop()
	listed, err := schedulerapi.ListDemand(ctx, conn, namespace)
	if capability.Demand.Missing(err) {
		return errors.New(`the scheduler is too old to report it: run "dapr upgrade -k"`)
	}
	if err != nil {
		return fmt.Errorf("ask the scheduler: %s", status.Convert(err).Message())
	}
	known := make(map[name]schedulerapi.AppDemand, len(listed))
	for _, d := range listed {
		known[name{d.Namespace, d.AppID}] = d
	}
	for i, app := range apps {
		d := known[name{app.Namespace, app.ID}]
		apps[i].Demand = &Demand{Due: d.Waiting, Held: d.Held, Since: d.Since, NextDue: d.NextDue, Watched: d.Watched}
	}
	return nil
}

// Stuck reports whether work has waited for so long that an autoscaler would have woken the app. d may be nil.
func (d *Demand) Stuck(now time.Time) bool {
	return d != nil && d.Due+d.Held > 0 && !d.Since.IsZero() && now.Sub(d.Since) > patience
}

// Describe returns a phrase such as "2 jobs due, waiting for 5s" or "next job in 3h". d may be nil.
func (d *Demand) Describe(now time.Time) string {
	if d == nil {
		return "unknown"
	}
	var parts []string
	if d.Due > 0 {
		parts = append(parts, quantity.Count(d.Due, "job")+" due")
	}
	if d.Held > 0 {
		parts = append(parts, quantity.Count(d.Held, "call")+" held")
	}
	switch {
	case len(parts) > 0 && !d.Since.IsZero():
		parts = append(parts, "waiting for "+duration.ShortHumanDuration(max(now.Sub(d.Since), 0)))
	case !d.NextDue.IsZero():
		parts = append(parts, "next job in "+duration.ShortHumanDuration(max(d.NextDue.Sub(now), 0)))
	case len(parts) == 0:
		return "none"
	}
	return strings.Join(parts, ", ")
}

// WhyStuck names the likely cause of a demand that is Stuck, with its fix.
func (d *Demand) WhyStuck() (cause, fix string) {
	if d.Watched {
		return "an autoscaler watches the app, but has not started it", "see whether its ScaledObject is paused or has the wrong target"
	}
	return "no autoscaler asks the scheduler about the app", "add a ScaledObject, and set the chart value dapr_scheduler.scaler.enabled"
}
