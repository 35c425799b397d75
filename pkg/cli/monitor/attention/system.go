package attention

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/client/topics"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/scaledtozero"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/traffic"
	"github.com/hyperdapr/dapr/pkg/system/panics"
)

// System is the apps of a namespace at one moment.
type System struct {
	// Source is where the apps run, which the suggested commands must reach.
	Source  source.Source
	Running []traffic.App
	// Rows also has the apps that are stopped or asleep.
	Rows  []App
	Edges map[traffic.Edge]traffic.Rate
	// DeadLetters keeps those of a subscriber in the list after it has stopped. It may be nil.
	DeadLetters *topics.LastSeen
	// FailedSteps has the result of the function with that name.
	FailedSteps []Item
	// Problem is why stopped apps may be missing.
	Problem error
}

// Look asks every sidecar, and waits for the responses.
func Look(ctx context.Context, src source.Source, monitor *traffic.Monitor) (s System, err error) {
	if s.Running, err = monitor.ReadNow(ctx, src, ""); err != nil {
		return s, err
	}
	s.Source = src
	refreshHistories(ctx, src, s.Running)
	now := time.Now()
	s.Edges = make(map[traffic.Edge]traffic.Rate)
	for _, a := range s.Running {
		s.Rows = append(s.Rows, NewApp(a, now))
		maps.Copy(s.Edges, a.Edges(now))
	}
	if sleeping := Sleeping(ctx, src, s.Running); len(sleeping) > 0 {
		unknown := scaledtozero.AddDemand(ctx, sleeping, src.Namespace, src.Scheduler)
		for _, a := range sleeping {
			s.Rows = append(s.Rows, Asleep(a, unknown, now))
		}
	}
	s.FailedSteps = FailedSteps(src)
	announced, problem := src.Place().Absent()
	s.Rows, s.Problem = WithMissing(s.Rows, announced, nil, s.Edges), problem
	return s, nil
}

// Surveys find the items for which brokers, stores or the scheduler must be asked. Of names what each reads.
var Surveys = [...]struct {
	Of   string
	Find func(context.Context, source.Source, System) []Item
}{{"topics", Topics}, {"delayed events", OverdueEvents}, {"workflows", Workflows}, {"servers", Servers}}

// Items returns what needs attention, except the items of Surveys. pending means that an app is still starting, or has
// not responded yet.
func (s System) Items() (found []Item, pending bool) {
	found, pending = OfApps(s.Rows)
	found = slices.Concat(found, s.FailedSteps, s.symptoms(), failingInMetrics(s.Rows, s.Edges), s.misspelledTopics())
	if s.Problem != nil {
		found = append(found, Unread("the stopped apps", s.Problem, place(Diagnostics)))
	}
	return found, pending
}

// List is Items with their last lines and with those of Surveys, sorted.
func (s System) List(ctx context.Context, src source.Source) (found []Item, pending bool) {
	var surveyed [len(Surveys)][]Item
	var group panics.Group
	for i, survey := range Surveys {
		group.Go(func() error {
			surveyed[i] = survey.Find(ctx, src, s)
			return nil
		})
	}
	_ = group.Wait() // none fails
	found, pending = s.Items()
	AddLastLines(ctx, src, found)
	found = append(found, slices.Concat(surveyed[:]...)...)
	Sort(found)
	return found, pending
}

// row returns the app with an ID, or the zero App.
func (s System) row(id string) App {
	if i := slices.IndexFunc(s.Rows, func(row App) bool { return row.ID == id }); i >= 0 {
		return s.Rows[i]
	}
	return App{}
}
