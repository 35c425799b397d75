package graph_test

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/dashboard/graph"
)

func TestNodesKeepApartAndEdgesJoinThem(t *testing.T) {
	s := graph.Sizes{NodeWidth: 100, NodeHeight: 30, ColumnGap: 50, RowGap: 10}
	for seed := range uint64(100) {
		random := rand.New(rand.NewPCG(seed, 0))
		n := 1 + random.IntN(60)
		var edges []graph.Edge
		for range random.IntN(2 * n) {
			if e := (graph.Edge{From: random.IntN(n), To: random.IntN(n)}); e.From != e.To {
				edges = append(edges, e)
			}
		}
		l := graph.Arrange(n, edges, s)
		require.Equal(t, l, graph.Arrange(n, edges, s), "seed %d", seed)
		for i, a := range l.Nodes {
			require.True(t, a.X >= 0 && a.Y >= 0 && a.X+s.NodeWidth <= l.Width && a.Y+s.NodeHeight <= l.Height, "seed %d: node %d is outside", seed, i)
			for _, b := range l.Nodes[:i] {
				if max(a.X-b.X, b.X-a.X) < s.NodeWidth && max(a.Y-b.Y, b.Y-a.Y) < s.NodeHeight {
					t.Fatalf("seed %d: %v overlaps %v", seed, a, b)
				}
			}
		}
		touches := func(p, node graph.Point) bool {
			return (p.X == node.X || p.X == node.X+s.NodeWidth) && p.Y > node.Y && p.Y < node.Y+s.NodeHeight
		}
		for i, points := range l.Edges {
			require.True(t, touches(points[0], l.Nodes[edges[i].From]) && touches(points[len(points)-1], l.Nodes[edges[i].To]), "seed %d: edge %d", seed, i)
		}
	}
}
