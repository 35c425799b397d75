package dashboard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/dashboard/traffic"
	"github.com/hyperdapr/dapr/pkg/cli/internal/absent"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/apps"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/sidecarapi"
)

// startTimeout is how long the action "Start" waits for the app.
const startTimeout = time.Minute

// absentApps returns the apps without a sidecar whose "dapr run -f" goes on. A cluster has none.
func (r *request) absentApps() ([]absent.App, error) {
	if r.Source.InCluster() {
		return nil, nil
	}
	all, err := absent.List(r.Source.Layout.Instances())
	return slices.DeleteFunc(all, func(a absent.App) bool { return cmp.Or(a.Namespace, "default") != r.Source.Namespace }), err
}

// absentApp returns one of absentApps. If they cannot be read, the overview says so.
func (r *request) absentApp(id string) (a absent.App, ok bool) {
	all, _ := r.absentApps()
	i := slices.IndexFunc(all, func(a absent.App) bool { return a.ID == id })
	if i < 0 {
		return a, false
	}
	return all[i], true
}

func healthOfAbsent(a absent.App) health {
	switch {
	case len(a.WaitsFor) > 0:
		return health{"warn", "Waiting", "It depends on " + strings.Join(a.WaitsFor, ", ") + "."}
	case a.Broken:
		return health{"bad", "Failed", `It or its sidecar has failed. "dapr run" has printed the cause.`}
	case a.Stopped:
		return health{"bad", "Stopped", "The other apps of its run file still run."}
	case a.ExitCode != 0:
		return health{"bad", fmt.Sprintf("Exited with code %d", a.ExitCode), "Its log may show the cause."}
	}
	return health{"done", "Finished", "It exited with code 0."}
}

// lastSeen remembers when apps last had a sidecar. Its zero value works.
type lastSeen struct {
	mu   sync.Mutex
	last map[string]time.Time
}

// update notes the running apps, and returns all that have run within traffic.History.
func (s *lastSeen) update(running []traffic.App, now time.Time) map[string]time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.last == nil {
		s.last = make(map[string]time.Time)
	}
	for _, a := range running {
		if a.Sidecars[0].OfRunFile {
			delete(s.last, a.ID) // its run announces its end, unless all apps end
		} else {
			s.last[a.ID] = now
		}
	}
	maps.DeleteFunc(s.last, func(_ string, t time.Time) bool { return now.Sub(t) > traffic.History })
	return maps.Clone(s.last)
}

// withMissing adds rows for the apps without a sidecar: those of run files, those that were seen a short time ago, and
// those whose calls fail. Their figures are the callers'. The result is sorted.
func withMissing(rows []appRow, announced []absent.App, seen map[string]time.Time, edges map[traffic.Edge]traffic.Rate) []appRow {
	missing := make(map[string]appRow)
	for e, rate := range edges {
		if e.To.Kind == traffic.KindApp && rate.Failing && !external(e.To.Name) {
			missing[e.To.Name] = appRow{Health: health{"bad", "Not running", "Other apps call it."}}
		}
	}
	for id, at := range seen {
		missing[id] = appRow{Health: health{cmp.Or(missing[id].Health.Tone, "warn"), "Not running", "It was last seen " + ago(time.Since(at)) + "."}}
	}
	for _, a := range announced {
		missing[a.ID] = appRow{Health: healthOfAbsent(a), Startable: len(a.WaitsFor) == 0}
	}
	for _, row := range rows {
		delete(missing, row.ID)
	}
	for id, row := range missing {
		row.ID = id
		for e, rate := range edges {
			if e.To == (traffic.Node{Kind: traffic.KindApp, Name: id}) {
				// The calls that it has answered were counted by its sidecar, and have gone with it.
				row.Now.Total += rate.Failed
				row.Now.Failed += rate.Failed
			}
		}
		rows = append(rows, row)
	}
	slices.SortFunc(rows, func(a, b appRow) int { return cmp.Compare(a.ID, b.ID) })
	return rows
}

// external reports whether the target of a call is an app of another namespace, a URL, or the empty label that stands
// for too many targets.
func external(target string) bool { return target == "" || strings.ContainsAny(target, ".:") }

// planAppStart runs no program itself: it asks the "dapr run -f" that has started the app before.
func planAppStart(r *request) (plan, error) {
	if r.Source.InCluster() {
		return plan{}, errors.New("in a cluster, Kubernetes starts apps: use kubectl")
	}
	id := r.Get("id")
	a, ok := r.absentApp(id)
	if !ok || len(a.WaitsFor) > 0 {
		return plan{}, fmt.Errorf(`%s is not a stopped app of a run file that still runs: start it with "dapr run"`, id)
	}
	p := plan{Title: "Start " + id, run: func(ctx context.Context) (outcome, error) {
		return outcome{Message: id + " started."}, r.start(ctx, a)
	}}
	if a.RunFile != apps.StandardInput {
		p.Command = r.PlainCommand("run", "-f", a.RunFile, id)
	}
	return p, nil
}

// start waits until the app is ready, or has ended again.
func (r *request) start(ctx context.Context, a absent.App) error {
	if ids, err := r.Source.AppIDs(ctx); err != nil {
		return err
	} else if slices.Contains(ids, a.ID) {
		return fmt.Errorf("%s is already running", a.ID)
	}
	if err := a.AskToStart(); err != nil {
		return err
	}
	done := false
	err := process.Poll(ctx, time.Now().Add(startTimeout), func() (bool, error) {
		if again, ok := r.absentApp(a.ID); ok && !again.Same(a) {
			if h := healthOfAbsent(again); h.Tone != "done" {
				return false, fmt.Errorf("%s has ended again: %s. %s", a.ID, strings.ToLower(h.Label), h.Why)
			}
			done = true
		}
		done = done || r.ready(ctx, a.ID)
		return done, nil
	})
	if err == nil && !done {
		return fmt.Errorf("%s is not ready after %s, and keeps starting: see its log", a.ID, duration(startTimeout))
	}
	return err
}

func (r *request) ready(ctx context.Context, id string) bool {
	sidecars, err := r.Source.Sidecars(ctx, id)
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
