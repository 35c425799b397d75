package mcpserver

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/doctor/finding"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/traffic"
	"github.com/hyperdapr/dapr/pkg/system/panics"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// noApps is the next step if no app runs.
const noApps = `Start an app with "dapr run", or deploy it, and call again. "logs" has the output of apps that have stopped on this machine. ` +
	`For another namespace, the user must start this server with --namespace.`

type paged struct {
	Skip uint16 `json:"skip,omitempty" jsonschema:"items to skip, as the previous response says"`
}

type appsInput struct {
	App string `json:"app,omitempty" jsonschema:"app ID, for its replicas, components, subscriptions and calls"`
	paged
}

func (s *server) addApps() {
	add(s, reads("attention", "What needs attention",
		"Start here. Lists what is wrong now: apps that are down or degraded, work that keeps failing, stopped backlogs, dropped, overdue or unconsumed events, dead letters, "+
			"failed or stalled workflows, misspelled names in settings, and problems that doctor finds. "+
			"Each item names the call that shows its cause."), withSource(needsAttention))
	add(s, reads("apps", "Apps", "Lists the apps with their health and traffic, or describes one app."), withSource(listApps))
	add(s, reads("doctor", "Diagnostics", "Runs the checks of the installation and of the components in use. Gives the cause and the fix of each problem, and repairs nothing."),
		withSource(examine))
}

func (c *call) system(ctx context.Context) (attention.System, error) {
	return attention.Look(ctx, c.Source, &c.monitor)
}

func needsAttention(ctx context.Context, c *call, in paged) (response, error) {
	var examined *attention.Findings
	var items []attention.Item
	var pending bool
	var group panics.Group
	group.Go(func() error {
		examined = attention.Examine(ctx, c.Source, "dapr doctor").In(c.Namespace)
		return nil
	})
	s, err := c.system(ctx)
	if err == nil {
		items, pending = s.List(ctx, c.Source)
	}
	_ = group.Wait() // it does not fail
	if err != nil {
		return response{}, err
	}
	items = append(items, attention.OfFindings(examined)...)
	a := response{
		title: fmt.Sprintf("Found %s among %s, errors first.", quantity.Count(len(items), "problem"), quantity.Count(len(s.Rows), "app")),
		whole: `The call in "details" has more.`, next: `Make the call in the field "details" of an item.`,
	}
	if slices.ContainsFunc(items, func(i attention.Item) bool { return i.View == "traces" }) {
		a.next += " After a fix, calls still count as failing until one succeeds, or for some minutes: compare the times of their traces."
	}
	if n := len(examined.NotChecked); n > 0 {
		a.title += fmt.Sprintf(` %s could not be completed, and "dapr doctor" says why.`, quantity.Count(n, "check"))
	}
	if pending {
		a.omitted = "the apps that are starting, or whose sidecars have not responded. Repeat the call."
	}
	if len(s.Rows) == 0 {
		a.title, a.next = "No app is running. "+a.title, noApps
	} else if len(items) == 0 {
		a.next = `If something is wrong all the same, try "logs" with level=warn, and "events" for backlogs.`
	}
	list(&a, items, in.Skip, func(i attention.Item) any {
		severity := map[string]string{"bad": "error", "warn": "warning"}[i.Tone]
		return object{"severity", severity, "problem", i.Title, "note", i.Text, "lastLines", i.Lines, "details", detailsAt(i, s), "command", i.Command(c.Source)}
	})
	return a, nil
}

// detailsAt translates the dashboard's view of an item to a call.
func detailsAt(i attention.Item, s attention.System) object {
	q := i.Values()
	switch i.View {
	case "app":
		isDown := slices.ContainsFunc(s.Running, func(a traffic.App) bool { return a.ID == q["id"] && a.Sidecars[0].Phase != source.Running })
		if isDown || i.Start != "" {
			return details("logs", "app", q["id"])
		}
		return details("apps", "app", q["id"])
	case "traces":
		return details("traces", "app", q["app"], "errors", true)
	case "events":
		return details("events", "app", q["app"], "pubsub", q["pubsub"], "topic", q["topic"], "of", q["of"])
	case "workflows":
		return details("workflows", "app", q["app"], "status", q["status"])
	case "workflow":
		return details("workflows", "app", q["app"], "id", q["id"])
	case "logs":
		return details("logs", "app", q["id"])
	}
	return details("doctor")
}

func listApps(ctx context.Context, c *call, in appsInput) (response, error) {
	s, err := c.system(ctx)
	if err != nil {
		return response{}, err
	}
	a := response{title: quantity.Count(len(s.Rows), "app") + ".", problem: s.Problem, whole: "Give app.", next: `Give app to describe one, or call "attention".`}
	if len(s.Rows) == 0 {
		a.title, a.next = "No app is running.", noApps
	}
	if in.App == "" {
		list(&a, s.Rows, in.Skip, appSummary)
		return a, nil
	}
	i := slices.IndexFunc(s.Rows, func(row attention.App) bool { return row.ID == in.App })
	if i < 0 {
		return a, fmt.Errorf("no app has the ID %q", in.App)
	}
	a.title, a.about = "One app with its replicas, components, subscriptions and calls. Settings of components are never shown.", []any{appSummary(s.Rows[i])}
	a.size, a.long, a.whole, a.next = 3*pageSize, true, `"logs" may have it.`, `"logs" and "traces" show what it does, and "lint" finds mistakes in its components.`
	list(&a, append(c.componentProblems(ctx, in.App), appFacts(s.Rows[i], s.Edges)...), in.Skip, same)
	return a, nil
}

// componentProblems says why components and other resources are not loaded. Only this machine knows that.
func (c *call) componentProblems(ctx context.Context, app string) (problems []object) {
	all, _ := c.Sidecars(ctx, app) // an app that does not run has none
	for _, s := range all {
		for _, problem := range s.Instance.Settings.Errors {
			problems = append(problems, object{"replica", s.Name, "problem", problem})
		}
		for _, component := range s.Instance.Components {
			if component.Problem != "" {
				problems = append(problems, object{"component", component.Name, "type", component.Type, "replica", s.Name, "problem", component.Problem})
			}
		}
	}
	return problems
}

func appSummary(row attention.App) any {
	var joined []string
	for _, session := range row.Sessions() {
		joined = append(joined, session.User)
	}
	return object{
		"app", row.ID, "health", row.Health.Label(), "why", row.Health.Why, "replicas", len(row.Sidecars),
		"requests", row.Now.Total, "failed", row.Now.Failed, "p95Ms", row.Now.P95.Milliseconds(), "joinedBy", joined,
	}
}

func appFacts(row attention.App, edges map[traffic.Edge]traffic.Rate) (facts []object) {
	for _, s := range row.Sidecars {
		facts = append(facts, object{
			"replica", s.Name, "health", attention.HealthOf(s).Label(), "started", s.Started, "appPort", s.AppPort, "httpPort", s.HTTPPort, "grpcPort", s.GRPCPort,
			"protocol", s.Metadata.App.Protocol, "version", s.Metadata.Version, "workflowWorkers", s.Metadata.Workflows.ConnectedWorkers, "notLoaded", s.Closed, "missing", s.Missing,
		})
	}
	if i := slices.IndexFunc(row.Sidecars, func(s traffic.Sidecar) bool { return s.Metadata.Version != "" }); i >= 0 {
		for _, component := range row.Sidecars[i].Metadata.Components {
			facts = append(facts, object{"component", component.Name, "type", component.Type})
		}
		for _, endpoint := range row.Sidecars[i].Metadata.HTTPEndpoints {
			facts = append(facts, object{"httpEndpoint", endpoint.Name})
		}
		for _, sub := range row.Sidecars[i].Metadata.Subscriptions {
			facts = append(facts, object{"subscription", sub.Topic, "pubsub", sub.Pubsub, "routes", sub.Rules, "deadLetterTopic", sub.DeadLetterTopic})
		}
		if w := row.Sidecars[i].Workflows; w.LifecycleTopic != "" {
			facts = append(facts, object{"lifecycleEventsTo", w.LifecycleTopic, "pubsub", w.LifecyclePubSub})
		}
	}
	app := traffic.Node{Kind: traffic.KindApp, Name: row.ID}
	for _, e := range slices.SortedFunc(maps.Keys(edges), attention.CompareEdges) {
		if e.From == app || e.To == app || e.From == (traffic.Node{Kind: traffic.KindJobs, Name: row.ID}) {
			facts = append(facts, object{"from", fmt.Sprint(e.From.Kind, " ", e.From.Name), "to", fmt.Sprint(e.To.Kind, " ", e.To.Name), "total", edges[e].Total, "failed", edges[e].Failed})
		}
	}
	return facts
}

func examine(ctx context.Context, c *call, in paged) (response, error) {
	found := attention.Examine(ctx, c.Source, "dapr doctor").In(c.Namespace)
	a := response{
		title: fmt.Sprintf("%s, and %s passed.", quantity.Count(len(found.Problems), "problem"), quantity.Count(len(found.Passed), "check")),
		long:  true, whole: `"dapr doctor" prints them.`, omitted: `the checks that passed. "dapr doctor" prints them.`,
		next: `Apply the fix of each problem, and call again. "lint" checks the project's files.`,
	}
	if n := len(found.NotChecked); n > 0 {
		a.title += fmt.Sprintf(` %s could not be completed, and "dapr doctor" says why.`, quantity.Count(n, "check"))
	}
	if len(found.Problems) == 0 {
		a.next = `"attention" checks the running apps, and "lint" the project's files.`
	}
	list(&a, found.Problems, in.Skip, func(f finding.Finding) any {
		return object{"check", f.Check, "severity", f.Level, "found", f.Found, "why", f.Why, "fix", f.Fix}
	})
	return a, nil
}
