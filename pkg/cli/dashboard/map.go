package dashboard

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/dashboard/graph"
	"github.com/hyperdapr/dapr/pkg/cli/dashboard/traffic"
	"github.com/hyperdapr/dapr/pkg/printable"
)

const (
	// maxRoomy is the number of nodes up to which the map has large nodes, and a label on every edge.
	maxRoomy = 16
	// maxEdges is the number of edges that the map draws. Failing and busy ones come first.
	maxEdges = 300
)

// picture is the map of the overview.
type picture struct {
	graph.Sizes
	Width, Height int
	Dense         bool
	// Omitted counts the edges beyond maxEdges.
	Omitted int
	Nodes   []mapNode
	Edges   []mapEdge
}

type mapNode struct {
	traffic.Node
	graph.Point
	Label, Note, Icon, Tone, Link string
}

type mapEdge struct {
	traffic.Edge
	traffic.Rate
	// Label is the middle of the label. Source and Target are indexes of nodes.
	Label          graph.Point
	Source, Target int
	Path, Link     string
}

func compareNodes(a, b traffic.Node) int {
	return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Pubsub, b.Pubsub))
}

// draw lays out the apps and their edges. With a focus, it draws only that app and its neighbours.
func draw(apps []appRow, rates map[traffic.Edge]traffic.Rate, focus string) picture {
	centre := traffic.Node{Kind: traffic.KindApp, Name: focus}
	edges := slices.DeleteFunc(slices.Collect(maps.Keys(rates)), func(e traffic.Edge) bool { return focus != "" && e.From != centre && e.To != centre })
	byName := func(a, b traffic.Edge) int { return cmp.Or(compareNodes(a.From, b.From), compareNodes(a.To, b.To)) }
	slices.SortFunc(edges, func(a, b traffic.Edge) int {
		return cmp.Or(rates[b].Failed-rates[a].Failed, rates[b].Total-rates[a].Total, byName(a, b))
	})
	p := picture{Omitted: max(len(edges)-maxEdges, 0), Sizes: graph.Sizes{NodeWidth: 164, NodeHeight: 56, ColumnGap: 144, RowGap: 60}}
	edges = edges[:len(edges)-p.Omitted]
	slices.SortFunc(edges, byName) // the picture must not move with the rates

	var nodes []traffic.Node
	for _, e := range edges {
		nodes = append(nodes, e.From, e.To)
	}
	for _, a := range apps {
		if focus == "" || a.ID == focus {
			nodes = append(nodes, traffic.Node{Kind: traffic.KindApp, Name: a.ID})
		}
	}
	slices.SortFunc(nodes, compareNodes)
	nodes = slices.Compact(nodes)
	letters := 13
	if p.Dense = len(nodes) > maxRoomy; p.Dense {
		p.Sizes, letters = graph.Sizes{NodeWidth: 136, NodeHeight: 28, ColumnGap: 84, RowGap: 10}, 15
	}
	links := make([]graph.Edge, len(edges))
	for i, e := range edges {
		links[i] = graph.Edge{From: slices.Index(nodes, e.From), To: slices.Index(nodes, e.To)}
	}
	layout := graph.Arrange(len(nodes), links, p.Sizes)
	p.Width, p.Height = layout.Width, layout.Height
	for i, n := range nodes {
		p.Nodes = append(p.Nodes, describeNode(mapNode{Node: n, Point: layout.Nodes[i], Label: shorten(n.Name, letters)}, apps, letters))
	}
	for i, e := range edges {
		p.Edges = append(p.Edges, describeEdge(mapEdge{Edge: e, Rate: rates[e], Source: links[i].From, Target: links[i].To}, layout.Edges[i]))
	}
	return p
}

func describeNode(n mapNode, apps []appRow, letters int) mapNode {
	switch n.Kind {
	case traffic.KindApp:
		n.Icon, n.Link, n.Note, n.Tone = "app", link("app", "id", n.Name), "Not running", "warn"
		if i := slices.IndexFunc(apps, func(a appRow) bool { return a.ID == n.Name }); i >= 0 {
			n.Note, n.Tone = apps[i].Health.Label, apps[i].Health.Tone
		} else if strings.ContainsAny(n.Name, ".:") { // an app of another namespace, or a URL
			n.Link, n.Note, n.Tone = "", "External", ""
		}
	case traffic.KindTopic:
		n.Icon, n.Link, n.Note = "events", link("events", "pubsub", n.Pubsub, "topic", n.Name), "Topic in "+n.Pubsub
	case traffic.KindStore:
		n.Icon, n.Link, n.Note = "state", link("state", "store", n.Name), "State store"
	default:
		n.Icon, n.Note = "component", "Component"
	}
	n.Note = shorten(n.Note, letters+5)
	return n
}

func describeEdge(e mapEdge, points []graph.Point) mapEdge {
	command := "M"
	for pair := range slices.Chunk(points, 2) {
		a, b := pair[0], pair[1]
		e.Path += fmt.Sprintf("%s%d %dC%d %[3]d %[4]d %d %d %[5]d", command, a.X, a.Y, (a.X+b.X)/2, b.Y, b.X)
		command = "L"
	}
	from, to := points[0], points[1]
	if len(points) > 2 { // its lane through the next column has more room than the gap, where all edges of a node begin
		from, to = points[1], points[2]
	}
	e.Label = graph.Point{X: (from.X + to.X) / 2, Y: (from.Y + to.Y) / 2}
	if points[0].X > points[1].X {
		e.Label.Y += 14 // below the label of an edge in the other direction
	}
	app, failed := e.From.Name, ""
	if e.From.Kind != traffic.KindApp {
		app = e.To.Name
	}
	if e.Failed > 0 {
		failed = "1"
	}
	e.Link = link("traces", "app", app, "errors", failed)
	return e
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
