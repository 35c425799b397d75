// Package appcontrol starts the stopped apps of a source, and reaches its scheduler, for the dashboard and for "dapr mcp".
package appcontrol

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/client/tenant"
	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
)

// startTimeout is how long Start waits for the app.
const startTimeout = time.Minute

// Absent returns an app without a sidecar whose "dapr run -f" goes on. If they cannot be read, the overview says so.
func Absent(src source.Source, id string) (a apps.Inactive, ok bool) {
	all, _ := src.Place().Absent()
	i := slices.IndexFunc(all, func(a apps.Inactive) bool { return a.ID == id && a.RunEnded.IsZero() })
	if i < 0 {
		return a, false
	}
	return all[i], true
}

// Start asks the "dapr run -f" of an app to start it, with all its replicas. It waits until the app is ready, or has ended
// again.
func Start(ctx context.Context, src source.Source, a apps.Inactive) error {
	if ids, err := src.AppIDs(ctx); err != nil {
		return err
	} else if slices.Contains(ids, a.ID) {
		return fmt.Errorf("%s is already running", a.ID)
	}
	asked, err := apps.EndedReplicas(src.Layout.Instances(), a.ID, a.Namespace)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(asked, a.Same) {
		asked = []apps.Inactive{a}
	}
	for _, replica := range asked {
		if replica.CLIPID != a.CLIPID {
			continue
		}
		if err := replica.AskToStart(); err != nil {
			return err
		}
	}
	done := false
	err = process.Poll(ctx, time.Now().Add(startTimeout), func() (bool, error) {
		if again, ok := Absent(src, a.ID); ok && !slices.ContainsFunc(asked, again.Same) {
			if h := attention.HealthOfAbsent(again); !h.IsDone() {
				return false, fmt.Errorf("%s has ended again: %s. %s", a.ID, strings.ToLower(h.Label()), h.Why)
			}
			done = true
		}
		done = done || ready(ctx, src, a.ID)
		return done, nil
	})
	if err == nil && !done {
		return fmt.Errorf("%s is not ready after a minute, and keeps starting: see its log", a.ID)
	}
	return err
}

func ready(ctx context.Context, src source.Source, id string) bool {
	sidecars, err := src.Sidecars(ctx, id)
	if err != nil {
		return false
	}
	client, stop, err := sidecars.Connect(ctx)
	if err != nil {
		return false
	}
	defer stop()
	ready, _, err := client.Health(sidecarapi.Untraced(ctx))
	return ready && err == nil
}

// Scheduler connects to the scheduler or, for a user who may not, to the sidecars. It calls note with what these leave out.
func Scheduler(ctx context.Context, src source.Source, note func(string)) (s schedules.Scheduler, stop func(), err error) {
	leftOut := func(err error) { note("Also left out: " + err.Error()) }
	if src.ByAddress() {
		note("Only the named sidecars were asked. Left out: the progress of jobs, the timers of workflows, and other apps")
		found, err := src.Sidecars(ctx, "")
		return tenant.SchedulerOf(found, src.Namespace, leftOut), func() {}, err
	}
	conn, stop, err := src.Scheduler(ctx)
	if !tenant.Forbidden(err) {
		return schedules.New(conn).WithWarnings(note), stop, err
	}
	note(tenant.JobsNote)
	s, err = tenant.Scheduler(ctx, src.Cluster, src.Namespace, src.Token, leftOut)
	return s, func() {}, err
}
