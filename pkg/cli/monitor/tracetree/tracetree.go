// Package tracetree orders, names and searches the spans of a trace, for the dashboard and for "dapr mcp".
package tracetree

import (
	"cmp"
	"regexp"
	"slices"
	"time"

	"github.com/hyperdapr/dapr/pkg/telemetry/zipkin"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// Node is a span at its place in the tree.
type Node struct {
	zipkin.Span
	Begin, End time.Time
	Depth      int
	Failed     bool
}

// Failure says why the span has failed. It is "" for a span without an error.
func (n *Node) Failure() string {
	if !n.Failed {
		return ""
	}
	return cmp.Or(n.Tags[zipkin.ErrorTag], "failed")
}

// Of puts each span below the one that caused it. cause is the failed span that ended first, or nil. A failure goes
// from there to the callers.
func Of(spans []zipkin.Span) (nodes []*Node, cause *Node) {
	for _, z := range spans {
		n := &Node{Span: z, Begin: time.UnixMicro(z.Timestamp), End: time.UnixMicro(z.Timestamp + z.Duration)}
		_, n.Failed = z.Tags[zipkin.ErrorTag]
		if n.Failed && (cause == nil || n.End.Before(cause.End)) {
			cause = n
		}
		nodes = append(nodes, n)
	}
	return inTreeOrder(nodes), cause
}

// inTreeOrder puts each span below the one that caused it, and sets the depths.
func inTreeOrder(all []*Node) (ordered []*Node) {
	slices.SortStableFunc(all, func(a, b *Node) int { return a.Begin.Compare(b.Begin) })
	children, known := map[string][]*Node{}, map[string]bool{}
	for _, s := range all {
		children[s.ParentID], known[s.ID] = append(children[s.ParentID], s), true
	}
	placed := map[*Node]bool{}
	var place func(s *Node, depth int)
	place = func(s *Node, depth int) {
		if placed[s] {
			return
		}
		placed[s], s.Depth, ordered = true, depth, append(ordered, s)
		for _, child := range children[s.ID] {
			place(child, depth+1)
		}
	}
	for _, s := range all {
		if !known[s.ParentID] {
			place(s, 0)
		}
	}
	for _, s := range all { // a wrong client can make a circle
		place(s, 0)
	}
	return ordered
}

// Has reports whether a span has the text in what is shown of it.
func Has(s zipkin.Span, search *regexp.Regexp) bool {
	for _, value := range s.Tags {
		if search.MatchString(value) && search.MatchString(secrettext.Mask(value)) { // else a search could spell out what is masked
			return true
		}
	}
	return slices.ContainsFunc([]string{s.Name, Title(s), s.Service(), s.TraceID}, search.MatchString)
}
