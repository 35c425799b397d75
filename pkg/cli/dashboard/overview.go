package dashboard

import (
	"cmp"
	"context"
	"maps"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/traffic"
)

const (
	// refreshEvery is the pause between two looks at the apps.
	refreshEvery = 2 * time.Second
	// examineEvery is how long the findings of doctor count as current, unless the state of an app changes.
	examineEvery = time.Minute
)

func (s *Server) addOverview() {
	s.view(view{path: "", template: "overview", title: "Overview", icon: "overview", parts: []part{
		{name: "overview-apps", every: refreshEvery, load: s.loadOverview},
		{name: "overview-doctor", every: refreshEvery, load: s.loadDiagnostics},
	}})
}

func (s *Server) loadDiagnostics(ctx context.Context, r *request) (any, error) {
	found, err := s.examined.get(ctx, examineEvery, func(ctx context.Context) *attention.Findings {
		return attention.Examine(ctx, r.Source, r.PlainCommand("doctor"))
	})
	if err != nil {
		return nil, err
	}
	return found.In(r.Source.Namespace), nil
}

type appRow = attention.App

type overview struct {
	Attention attentionList
	IDs       []string
	Rows      []appRow
	Next      string
	// Expected counts the apps that have neither finished nor are Asleep.
	Healthy, Expected, Asleep int
	Sum                       traffic.Rate
	Slowest                   appRow
	Map                       picture
	// Endpoints has the first HTTPEndpoints, and MoreEndpoints counts the others.
	Endpoints     []attention.Endpoint
	MoreEndpoints int
}

func (s *Server) loadOverview(ctx context.Context, r *request) (any, error) {
	running, err := s.monitor.Read(ctx, r.Source, "")
	if err != nil {
		return nil, err
	}
	announced, failed := r.Source.Place().Absent()
	sleeping := r.sleepers(ctx, running)
	if len(running) == 0 && len(announced) == 0 && len(sleeping.apps) == 0 {
		return nil, cmp.Or[error](failed, r.noApps())
	}
	var o overview
	now, edges := time.Now(), make(map[traffic.Edge]traffic.Rate)
	lines := make(map[traffic.Edge]traffic.Line)
	for _, a := range running {
		o.Rows = append(o.Rows, attention.NewApp(a, now))
		maps.Copy(edges, a.Edges(now))
		for e, line := range a.Lines(now) {
			lines[e] = lines[e].Plus(line)
		}
	}
	for _, a := range sleeping.apps {
		o.Rows = append(o.Rows, attention.Asleep(a, sleeping.unknown, now))
	}
	state := r.state()
	o.Rows = attention.WithMissing(o.Rows, announced, state.seen.update(running, now), edges)
	for _, row := range o.Rows {
		o.add(row)
	}
	if state.noteHealth(o.Rows) {
		s.examined.outdate()
	}
	system := attention.System{Source: r.Source, Running: running, Rows: o.Rows, Edges: edges, DeadLetters: &state.deadLetters, FailedSteps: attention.FailedSteps(r.Source), Problem: failed}
	items, pending := system.Items()
	attention.AddLastLines(ctx, r.Source, items)
	if pending {
		o.Attention.Pending = []string{"apps"}
	}
	items = append(items, o.Attention.survey(ctx, r, state, system)...)
	o.Attention.list(r, items)
	endpoints := attention.Endpoints(o.Rows, edges)
	o.Endpoints = endpoints[:min(len(endpoints), pageSize)]
	o.MoreEndpoints = len(endpoints) - len(o.Endpoints)
	o.Map = draw(o.Rows, o.Endpoints, lines, r.Get("focus"))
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
	} else if !row.Health.IsDone() {
		o.Expected++
	}
	if row.Health.State == attention.Healthy {
		o.Healthy++
	}
	if row.Now.P95 > o.Slowest.Now.P95 {
		o.Slowest = row
	}
}
