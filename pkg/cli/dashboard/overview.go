package dashboard

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/dashboard/traffic"
	"github.com/hyperdapr/dapr/pkg/cli/doctor"
)

const (
	// refreshEvery is the pause between two looks at the apps.
	refreshEvery = 2 * time.Second
	// examineEvery is how long the findings of doctor count as current.
	examineEvery = time.Minute
)

func (s *Server) addOverview() {
	s.view(view{path: "", template: "overview", title: "Overview", icon: "overview", parts: []part{
		{name: "overview-apps", every: refreshEvery, load: s.loadOverview},
		{name: "overview-doctor", every: examineEvery, load: func(ctx context.Context, r *request) (any, error) {
			return s.examined.get(ctx, examineEvery, func(ctx context.Context) *findings { return examine(ctx, r) })
		}},
	}})
}

// health is the state of an app or a sidecar. The tone "done" is that of an app that has done its work, or sleeps. Why is "" if there is nothing to explain.
type health struct{ Tone, Label, Why string }

func healthOf(s traffic.Sidecar) health {
	switch {
	case s.Down != "":
		return health{"bad", s.Down, ""}
	case !s.Asked:
		return health{"", "Checking", ""}
	case s.Silent != "":
		return health{"bad", "Unreachable", s.Silent}
	case len(s.Closed) > 0:
		return health{"warn", "Degraded", "Not loaded: " + strings.Join(s.Closed, ", ") + `. "dapr components" shows the reason.`}
	case s.Unready != "":
		return health{"warn", "Not ready", s.Unready}
	case s.PodUnready:
		return health{"warn", "Not ready", "A container of the pod " + s.Name + " is not ready."}
	}
	return health{"ok", "Healthy", ""}
}

// appRow is an app at one moment. It has no sidecars if it does not run.
type appRow struct {
	traffic.App
	Now    traffic.Point
	Health health
	// Startable means that the action "app-start" can start it.
	Startable bool
	// Asleep means that it is scaled to zero. Demand then describes the work that waits for it.
	Asleep bool
	Demand string
}

// newAppRow gives the app the health of its worst replica.
func newAppRow(a traffic.App, now time.Time) appRow {
	row := appRow{App: a, Now: a.At(now), Health: healthOf(a.Sidecars[0])}
	tones := []string{"ok", "", "warn", "bad"}
	for _, s := range a.Sidecars {
		if h := healthOf(s); slices.Index(tones, h.Tone) > slices.Index(tones, row.Health.Tone) {
			row.Health = h
		}
	}
	return row
}

type overview struct {
	Attention attention
	IDs       []string
	Rows      []appRow
	Next      string
	// Expected counts the apps that have neither finished nor are Asleep.
	Healthy, Expected, Asleep int
	Sum                       traffic.Rate
	Slowest                   appRow
	Map                       picture
}

func (s *Server) loadOverview(ctx context.Context, r *request) (any, error) {
	running, err := s.monitor.Read(ctx, r.Source, "")
	if err != nil {
		return nil, err
	}
	announced, failed := r.absentApps()
	sleeping := r.sleepers(ctx, running)
	if len(running) == 0 && len(announced) == 0 && len(sleeping.apps) == 0 {
		return nil, cmp.Or[error](failed, r.noApps())
	}
	var o overview
	now, edges := time.Now(), make(map[traffic.Edge]traffic.Rate)
	for _, a := range running {
		o.Rows = append(o.Rows, newAppRow(a, now))
		maps.Copy(edges, a.Edges(now))
	}
	for _, a := range sleeping.apps {
		o.Rows = append(o.Rows, sleeping.row(a, now))
	}
	state := r.state()
	o.Rows = withMissing(o.Rows, announced, state.seen.update(running, now), edges)
	for _, row := range o.Rows {
		o.add(row)
	}
	items := slices.Concat(o.Attention.ofApps(r, o.Rows), failingCalls(o.Rows, edges), o.Attention.survey(ctx, r, state, running))
	if failed != nil {
		items = append(items, unread("the stopped apps", failed, "#diagnostics"))
	}
	o.Attention.list(items)
	o.Map = draw(o.Rows, edges, r.Get("focus"))
	o.Rows, o.Next = pageOf(r, o.Rows)
	return o, nil
}

// state returns what the server remembers of the request's namespace, which must have apps.
func (r *request) state() *namespaceState {
	stored, _ := r.server.states.LoadOrStore(r.Source.Namespace, new(namespaceState))
	return stored.(*namespaceState)
}

// add counts an app in the figures.
func (o *overview) add(row appRow) {
	o.IDs = append(o.IDs, row.ID)
	o.Sum.Known = o.Sum.Known || row.Now.Known
	o.Sum.PerSecond += row.Now.PerSecond
	o.Sum.Total += row.Now.Total
	o.Sum.Failed += row.Now.Failed
	if row.Asleep {
		o.Asleep++
	} else if row.Health.Tone != "done" {
		o.Expected++
	}
	if row.Health.Tone == "ok" {
		o.Healthy++
	}
	if row.Now.P95 > o.Slowest.Now.P95 {
		o.Slowest = row
	}
}

type findings struct{ Problems, Passed []doctor.Finding }

func examine(ctx context.Context, r *request) *findings {
	f := &findings{}
	for _, found := range r.Source.Examine(ctx) {
		if found.Level == doctor.Warning || found.Level == doctor.Error {
			f.Problems = append(f.Problems, found)
		} else {
			f.Passed = append(f.Passed, found)
		}
	}
	if ctx.Err() != nil {
		f.Problems = append(f.Problems, doctor.Finding{Check: "doctor", Level: doctor.Warning, Found: "some checks timed out", Fix: r.PlainCommand("doctor")})
	}
	return f
}
