package dashboard

import (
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
	var examined shared[*findings]
	s.view(view{path: "", template: "overview", title: "Overview", icon: "overview", parts: []part{
		{name: "overview-apps", every: refreshEvery, load: s.loadOverview},
		{name: "overview-doctor", every: examineEvery, load: func(ctx context.Context, r *request) (any, error) {
			return examined.get(ctx, examineEvery, func(ctx context.Context) *findings { return examine(ctx, r) })
		}},
	}})
}

// health is the state of an app or a sidecar. Why is "" if there is nothing to explain.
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
	}
	return health{"ok", "Healthy", ""}
}

// appRow is an app at one moment.
type appRow struct {
	traffic.App
	Now    traffic.Point
	Health health
}

// newAppRow gives the app the health of its worst replica.
func newAppRow(a traffic.App, now time.Time) appRow {
	row := appRow{a, a.At(now), healthOf(a.Sidecars[0])}
	tones := []string{"ok", "", "warn", "bad"}
	for _, s := range a.Sidecars {
		if h := healthOf(s); slices.Index(tones, h.Tone) > slices.Index(tones, row.Health.Tone) {
			row.Health = h
		}
	}
	return row
}

type overview struct {
	IDs          []string
	Rows         []appRow
	Next         string
	Healthy      int
	Sum          traffic.Rate
	Slowest      appRow
	Map          picture
	WithoutRates []string
}

func (s *Server) loadOverview(ctx context.Context, r *request) (any, error) {
	apps, err := s.monitor.Read(ctx, r.Source, "")
	if err != nil {
		return nil, err
	}
	if len(apps) == 0 {
		return nil, r.noApps()
	}
	var o overview
	now, edges := time.Now(), make(map[traffic.Edge]traffic.Rate)
	for _, a := range apps {
		row := newAppRow(a, now)
		o.IDs, o.Rows = append(o.IDs, a.ID), append(o.Rows, row)
		maps.Copy(edges, a.Edges(now))
		o.Sum.Known = o.Sum.Known || row.Now.Known
		o.Sum.PerSecond += row.Now.PerSecond
		o.Sum.Total += row.Now.Total
		o.Sum.Failed += row.Now.Failed
		if row.Health.Tone == "ok" {
			o.Healthy++
		}
		if row.Now.P95 > o.Slowest.Now.P95 {
			o.Slowest = row
		}
		if a.Sidecars[0].Missing != "" {
			o.WithoutRates = append(o.WithoutRates, a.ID)
		}
	}
	o.Map = draw(o.Rows, edges, r.Get("focus"))
	o.Rows, o.Next = pageOf(r, o.Rows)
	return o, nil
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
