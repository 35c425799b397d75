package dashboard

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/traffic"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

const (
	// maxRoomy is the number of nodes up to which the map has large nodes.
	maxRoomy = 12
	// maxEdges is the number of edges that the map draws. Those with failures come first.
	maxEdges = 200
	// maxUsers is the number of apps up to which a map of all apps draws the edges to a component that have no failures.
	maxUsers = 5
)

// picture is the map of the overview. It has no positions: assets/layout.js computes them in the browser.
type picture struct {
	NodeWidth, NodeHeight int
	Dense                 bool
	// Omitted counts the edges beyond maxEdges and maxUsers.
	Omitted int
	Nodes   []mapNode
	Edges   []mapEdge
}

type mapNode struct {
	traffic.Node
	// ID stays the same when other nodes come and go.
	ID                            string
	Label, Note, Icon, Tone, Link string
}

type mapEdge struct {
	traffic.Edge
	traffic.Line
	// Source and Target are the ids of nodes.
	Source, Target, Link string
}

func nodeID(n traffic.Node) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", n.Kind, n.Name, n.Pubsub))
	return fmt.Sprintf("n%x", sum[:8])
}

// draw chooses the nodes and edges. With a focus, it draws only that app and its neighbours. The choice and its order
// do not depend on the rates, or the map would move with them.
func draw(apps []appRow, endpoints []attention.Endpoint, lines map[traffic.Edge]traffic.Line, focus string) picture {
	centre := traffic.Node{Kind: traffic.KindApp, Name: focus}
	edges := slices.DeleteFunc(slices.SortedFunc(maps.Keys(lines), attention.CompareEdges), func(e traffic.Edge) bool {
		return focus != "" && e.From != centre && e.To != centre && lines[e].App != focus
	})
	edges = slices.DeleteFunc(edges, func(e traffic.Edge) bool { return isPastMistake(e.To, lines[e].Rate, apps) })
	users := make(map[traffic.Node][]string)
	for _, e := range edges {
		users[e.To] = append(users[e.To], lines[e].App)
	}
	var nodes []traffic.Node
	p := picture{NodeWidth: 176, NodeHeight: 56, Omitted: len(edges)}
	edges = slices.DeleteFunc(edges, func(e traffic.Edge) bool {
		crowded := (e.To.Kind == traffic.KindStore || e.To.Kind == traffic.KindComponent) && len(users[e.To]) > maxUsers
		if crowded {
			nodes = append(nodes, e.To)
		}
		return crowded && lines[e].Failed == 0
	})
	slices.SortStableFunc(edges, func(a, b traffic.Edge) int { return min(lines[b].Failed, 1) - min(lines[a].Failed, 1) })
	edges = edges[:min(len(edges), maxEdges)]
	slices.SortFunc(edges, attention.CompareEdges)
	p.Omitted -= len(edges)

	for _, e := range edges {
		nodes = append(nodes, e.From, e.To)
		p.Edges = append(p.Edges, mapEdge{e, lines[e], nodeID(e.From), nodeID(e.To), edgeLink(e, lines[e])})
	}
	for _, a := range apps {
		if focus == "" || a.ID == focus {
			nodes = append(nodes, traffic.Node{Kind: traffic.KindApp, Name: a.ID})
		}
	}
	if focus == "" {
		for _, e := range endpoints { // one that nobody has called has no edge
			nodes = append(nodes, traffic.Node{Kind: traffic.KindEndpoint, Name: e.Name})
		}
	}
	slices.SortFunc(nodes, attention.CompareNodes)
	nodes = slices.Compact(nodes)
	letters := 13
	if p.Dense = len(nodes) > maxRoomy; p.Dense {
		p.NodeWidth, p.NodeHeight, letters = 148, 28, 15
	}
	for _, n := range nodes {
		node := describeNode(mapNode{Node: n, ID: nodeID(n), Label: shorten(n.Name, letters)}, apps, users[n])
		node.Note = shorten(node.Note, letters+5)
		p.Nodes = append(p.Nodes, node)
	}
	return p
}

// isPastMistake reports whether the calls of an unknown app have all failed, and have ended, as after the repair of a
// misspelled app ID. The sidecar counts them until it restarts.
func isPastMistake(target traffic.Node, calls traffic.Rate, apps []appRow) bool {
	neverWorked := calls.Total > 0 && calls.Failed == calls.Total
	if target.Kind != traffic.KindApp || !neverWorked || calls.Failing {
		return false
	}
	return !slices.ContainsFunc(apps, func(a appRow) bool { return a.ID == target.Name })
}

// describeNode takes the apps whose edges lead to n.
func describeNode(n mapNode, apps []appRow, users []string) mapNode {
	switch n.Kind {
	case traffic.KindApp:
		n.Icon, n.Link, n.Note, n.Tone = "app", link("app", "id", n.Name), "Not running", "warn"
		if i := slices.IndexFunc(apps, func(a appRow) bool { return a.ID == n.Name }); i >= 0 {
			n.Note, n.Tone = apps[i].Health.Label(), apps[i].Health.Tone()
		} else if attention.External(n.Name) {
			n.Link, n.Note, n.Tone = "", "External", ""
		}
	case traffic.KindTopic:
		n.Icon, n.Link, n.Note = "events", link("events", "pubsub", n.Pubsub, "topic", n.Name), "Topic in "+n.Pubsub
	case traffic.KindStore:
		n.Icon, n.Link, n.Note = "state", link("state", "store", n.Name), "State store"
	case traffic.KindEndpoint:
		n.Icon, n.Link, n.Note = "endpoint", "#endpoints", "HTTPEndpoint"
	case traffic.KindActor:
		n.Icon, n.Link, n.Note = "actors", link("actors", "type", n.Name), "Actor type"
	case traffic.KindJobs:
		n.Icon, n.Link, n.Label, n.Note = "clock", link("jobs", "filter", "app/"+n.Name), "Jobs", "Jobs of "+n.Name
	case traffic.KindWorkflow:
		n.Icon, n.Link, n.Note = "workflows", link("workflows", "app", users[0], "name", n.Name), "Workflow"
		if n.Name == "" {
			n.Label, n.Note = "Workflows", "Worker connected" // the metrics say nothing of instances from before a restart
		}
	default:
		n.Icon, n.Note = "component", "Component"
		if len(users) == 0 { // an input binding
			break
		}
		kind := kindOf(typeOf(apps, users[0], n.Name))
		if views, ok := viewsOf(kind); ok {
			words := kind.Words().Store
			n.Icon, n.Link, n.Note = views.Icon, link("stores", "app", users[0], "store", n.Name), strings.ToUpper(words[:1])+words[1:]
		}
	}
	return n
}

// typeOf returns the type of a component that an app has loaded, or "".
func typeOf(apps []appRow, app, component string) string {
	for _, a := range apps {
		if a.ID != app || len(a.Sidecars) == 0 {
			continue
		}
		for _, c := range a.Sidecars[0].Metadata.Components {
			if c.Name == component {
				return c.Type
			}
		}
	}
	return ""
}

// edgeLink returns the view that shows what has passed an edge, or only what has failed.
func edgeLink(e traffic.Edge, line traffic.Line) string {
	failed, status := "", ""
	if line.Failed > 0 {
		failed, status = "1", "FAILED"
	}
	switch {
	case e.From.Kind == traffic.KindApp && e.To.Kind == traffic.KindWorkflow:
		return link("workflows", "app", line.App, "name", e.To.Name, "status", status)
	case line.Failed == 0 && slices.Contains(line.Uses, "delayed"):
		return link("events", "pubsub", e.To.Pubsub, "topic", e.To.Name, "of", attention.OfDelayed)
	}
	return link("traces", "app", line.App, "errors", failed)
}

// Use returns the uses of the edge as one text.
func (e mapEdge) Use() string { return strings.Join(e.Uses, ", ") }

// Tag is as much of Use as a label has room for.
func (e mapEdge) Tag() string {
	if e.Total > 0 && e.Use() == "delayed" {
		return "+ delayed" // the figure has those that are published, delayed or not
	}
	if len(e.Use()) > len("start, raise") {
		return e.Uses[0] + "…"
	}
	return e.Use()
}

// Figure returns the rate, or the total of an idle edge, in a few characters.
func (e mapEdge) Figure() string {
	switch {
	case e.PerSecond >= 1000:
		return brief(int(e.PerSecond)) + "/s"
	case e.PerSecond > 0:
		return perSecond(e.PerSecond) + "/s"
	}
	return brief(e.Total) + " total"
}

// Failures is like Figure.
func (e mapEdge) Failures() string { return brief(e.Failed) + " failed" }

// brief has at most three digits, and rounds down.
func brief(n int) string {
	unit := 0
	for ; n >= 1000; n /= 1000 {
		unit++
	}
	return number(n) + []string{"", "k", "M", "G", "T", "P", "E"}[unit]
}

// shorten keeps both ends of a long name: names that begin alike often differ at the end.
func shorten(name string, letters int) string {
	runes := []rune(printable.Line(name))
	if len(runes) <= letters {
		return string(runes)
	}
	return string(runes[:letters-5]) + "…" + string(runes[len(runes)-4:])
}

// perSecond has two digits, or all before the point.
func perSecond(rate float64) string {
	if rate >= 9.95 || rate == 0 {
		return number(int(rate + 0.5))
	}
	return fmt.Sprintf("%.1f", rate)
}
