package traffic

import (
	"maps"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/resource/pubsubrule"
)

// Line is an edge as the map draws it.
type Line struct {
	Rate
	// App is the app whose sidecars know the edge.
	App string
	// Uses has sorted words for what the sidecar does on the edge in place of the app's code: "start", "raise", "call",
	// "delayed" or "lifecycle".
	Uses []string
}

// lines collects one app's traffic, with a Line for each edge.
type lines struct {
	app    Node
	byEdge map[Edge]Line
}

func (l lines) add(e Edge, uses ...string) {
	line := l.byEdge[e]
	line.App = l.app.Name
	line.Uses = slices.Compact(slices.Sorted(slices.Values(slices.Concat(line.Uses, uses))))
	l.byEdge[e] = line
}

// Lines returns the Edges with their uses, and those from topics to the actors and workflows that Subscriptions name.
func (a App) Lines(now time.Time) map[Edge]Line {
	l := lines{Node{Kind: KindApp, Name: a.ID}, make(map[Edge]Line)}
	for e, rate := range a.Edges(now) {
		l.byEdge[e] = Line{Rate: rate, App: a.ID}
	}
	routes := make(map[Node][]string) // the paths of each topic
	for _, s := range a.Sidecars {
		for _, sub := range s.Metadata.Subscriptions {
			topic := Node{KindTopic, sub.Topic, sub.Pubsub}
			for _, rule := range sub.Rules {
				routes[topic] = append(routes[topic], rule.Path)
				if t, _ := pubsubrule.ParseTarget(rule.Path); t.Kind == pubsubrule.StartWorkflow {
					l.add(Edge{l.app, Node{Kind: KindWorkflow, Name: t.Name}})
				}
			}
		}
		if w := s.Workflows; w.LifecycleTopic != "" {
			l.add(Edge{l.app, Node{KindTopic, w.LifecycleTopic, w.LifecyclePubSub}}, "lifecycle")
		}
		_, last, _ := s.span(now, 0)
		for topic := range last.delayed {
			l.add(Edge{l.app, topic}, "delayed")
		}
		for e := range last.edges {
			if e.From.Kind == KindJobs {
				l.add(e, "start")
				l.add(Edge{l.app, e.To})
			}
		}
	}
	raisedAt := l.settleWorkflows()
	for topic, paths := range routes {
		l.route(topic, paths, raisedAt)
	}
	return l.byEdge
}

// settleWorkflows removes the node without a name if a workflow is known. It returns the node for raised events: the id of
// an instance does not tell its workflow, so that is the app's only one, or else the app.
func (l lines) settleWorkflows() Node {
	unnamed := Edge{l.app, Node{Kind: KindWorkflow}}
	named := slices.DeleteFunc(slices.Collect(maps.Keys(l.byEdge)), func(e Edge) bool { return e.From != l.app || e.To.Kind != KindWorkflow || e == unnamed })
	if len(named) > 0 && l.byEdge[unnamed].Total == 0 {
		delete(l.byEdge, unnamed)
	}
	if len(named) == 1 {
		return named[0].To
	}
	return l.app
}

// route adds the edges of a subscription. The metrics count its events as a whole, so the figures stay on the edge to the
// app, unless all events go to one other node.
func (l lines) route(topic Node, paths []string, raisedAt Node) {
	edges := make(map[Edge]bool)
	for _, path := range paths {
		e := Edge{topic, l.app}
		switch t, _ := pubsubrule.ParseTarget(path); t.Kind {
		case pubsubrule.StartWorkflow:
			e.To = Node{Kind: KindWorkflow, Name: t.Name}
			l.add(e, "start")
		case pubsubrule.RaiseEvent:
			e.To = raisedAt
			l.add(e, "raise")
		case pubsubrule.InvokeActor:
			e.To = Node{Kind: KindActor, Name: t.Name}
			l.add(e, "call")
		}
		edges[e] = true
	}
	whole := Edge{topic, l.app}
	if len(edges) != 1 || edges[whole] {
		return
	}
	for e := range edges {
		l.byEdge[e] = Line{l.byEdge[whole].Rate, l.app.Name, l.byEdge[e].Uses}
	}
	delete(l.byEdge, whole)
}

// Plus returns the line of two apps that have the same edge, as when both send a topic to one actor type.
func (l Line) Plus(other Line) Line {
	if l.App == "" {
		return other
	}
	l.Rate = Rate{
		Total: l.Total + other.Total, Failed: l.Failed + other.Failed, Known: l.Known || other.Known, Failing: l.Failing || other.Failing,
		PerSecond: l.PerSecond + other.PerSecond, FailedPerSecond: l.FailedPerSecond + other.FailedPerSecond,
	}
	return l
}
