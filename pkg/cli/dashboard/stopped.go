package dashboard

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/machine/apps"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/appcontrol"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/traffic"
)

// lastSeen remembers when apps last had a sidecar. Its zero value works.
type lastSeen struct {
	mu   sync.Mutex
	last map[string]time.Time
}

// update notes the running apps, and says how long ago each app ran that has run within traffic.History.
func (s *lastSeen) update(running []traffic.App, now time.Time) map[string]string {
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
	seen := make(map[string]string, len(s.last))
	for id, at := range s.last {
		seen[id] = ago(now.Sub(at))
	}
	return seen
}

// planAppStart runs no program itself: it asks the "dapr run -f" that has started the app before.
func planAppStart(r *request) (plan, error) {
	if r.Source.InCluster() {
		return plan{}, errors.New("in a cluster, Kubernetes starts apps: use kubectl")
	}
	id := r.Get("id")
	a, ok := appcontrol.Absent(r.Source, id)
	if !ok || len(a.WaitsFor) > 0 {
		return plan{}, fmt.Errorf(`%s is not a stopped app of a run file that still runs: start it with "dapr run"`, id)
	}
	p := plan{Title: "Start " + id, run: func(ctx context.Context) (outcome, error) {
		return outcome{Message: id + " started."}, appcontrol.Start(ctx, r.Source, a)
	}}
	if a.RunFile != apps.StandardInput {
		p.Command = r.PlainCommand("run", "-f", a.RunFile, id)
	}
	return p, nil
}
