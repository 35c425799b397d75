// Package graph lays out a directed graph in columns, so that edges lead from left to right and pass between the
// nodes. The same input gives the same picture.
//
// Deprecated: The dashboard lays out its map in the browser. This package stays for programs that import it.
package graph

import (
	"cmp"
	"slices"
)

// Edge has the indexes of two different nodes.
type Edge struct{ From, To int }

// Sizes are in pixels.
type Sizes struct {
	NodeWidth, NodeHeight int
	// ColumnGap and RowGap are the spaces between nodes.
	ColumnGap, RowGap int
}

// Point is a place in pixels.
type Point struct{ X, Y int }

// Layout is a picture of a graph.
type Layout struct {
	Width, Height int
	// Nodes has the upper left corners.
	Nodes []Point
	// Edges has pairs of points from the source to the target. Each pair crosses one gap between columns. An edge
	// that closes a cycle leads from right to left.
	Edges [][]Point
}

// lane is the height that an edge takes in a column that it passes.
const lane = 10

// cell is a node, or the place of an edge in a column.
type cell struct {
	column, y, height int
	left, right       []*cell
}

// Arrange lays out the nodes 0 to n-1. Those without edges fill rows below the others.
func Arrange(n int, edges []Edge, s Sizes) Layout {
	depth := depths(n, edges)
	cells := make([]*cell, n)
	var columns [][]*cell
	add := func(column, height int) *cell {
		for len(columns) <= column {
			columns = append(columns, nil)
		}
		c := &cell{column: column, height: height}
		columns[column] = append(columns[column], c)
		return c
	}
	for i := range n {
		if slices.ContainsFunc(edges, func(e Edge) bool { return e.From == i || e.To == i }) {
			cells[i] = add(depth[i], s.NodeHeight+s.RowGap)
		}
	}
	// Edges to the same node share their lanes, or a store of 50 apps would fill the picture with them.
	lanes := make(map[[3]int]*cell)
	chains := make([][]*cell, len(edges))
	for i, e := range edges {
		first, last := cells[e.From], cells[e.To]
		if first.column > last.column {
			first, last = last, first
		}
		chain := []*cell{first}
		for column := first.column + 1; column < last.column; column++ {
			k := [3]int{column, e.To, cmp.Compare(depth[e.From], depth[e.To])}
			if lanes[k] == nil {
				lanes[k] = add(column, lane+s.RowGap/2)
			}
			chain = append(chain, lanes[k])
		}
		chains[i] = append(chain, last)
		for j, c := range chains[i][1:] {
			c.left, chains[i][j].right = append(c.left, chains[i][j]), append(chains[i][j].right, c)
		}
	}

	l := Layout{Height: order(columns), Nodes: make([]Point, n)}
	step := s.NodeWidth + s.ColumnGap
	l.Width = max(len(columns)*step-s.ColumnGap, 0)
	for i, chain := range chains {
		l.Edges = append(l.Edges, route(chain, depth[edges[i].From] > depth[edges[i].To], s))
	}
	perRow, alone, top := max((l.Width+s.RowGap)/(s.NodeWidth+s.RowGap), 5), 0, l.Height
	for i, c := range cells {
		if c != nil {
			l.Nodes[i] = Point{c.column * step, c.y - s.NodeHeight/2}
			continue
		}
		l.Nodes[i] = Point{alone % perRow * (s.NodeWidth + s.RowGap), top + alone/perRow*(s.NodeHeight+s.RowGap) + s.RowGap/2}
		l.Width, l.Height = max(l.Width, l.Nodes[i].X+s.NodeWidth), l.Nodes[i].Y+s.NodeHeight+s.RowGap/2
		alone++
	}
	return l
}

func route(chain []*cell, back bool, s Sizes) (points []Point) {
	shift := 0
	if back {
		shift = s.NodeHeight / 3 // else it would lie on an edge in the other direction
	}
	for i, c := range chain[1:] {
		x := c.column * (s.NodeWidth + s.ColumnGap)
		points = append(points, Point{x - s.ColumnGap, chain[i].y + shift}, Point{x, c.y + shift})
	}
	if back {
		slices.Reverse(points)
	}
	return points
}

// depths returns the length of the longest path to each node, without the edges that close cycles.
func depths(n int, edges []Edge) []int {
	next, entered := make([][]int, n), make([]bool, n)
	for _, e := range edges {
		next[e.From], entered[e.To] = append(next[e.From], e.To), true
	}
	seen := make([]bool, n)
	var finished []int
	var visit func(int)
	visit = func(i int) {
		if seen[i] {
			return
		}
		seen[i] = true
		for _, j := range next[i] {
			visit(j)
		}
		finished = append(finished, i)
	}
	for _, onlySources := range []bool{true, false} {
		for i := range n {
			if !onlySources || !entered[i] {
				visit(i)
			}
		}
	}
	depth, placed := make([]int, n), make([]bool, n)
	for _, i := range slices.Backward(finished) {
		placed[i] = true
		for _, j := range next[i] {
			if !placed[j] {
				depth[j] = max(depth[j], depth[i]+1)
			}
		}
	}
	return depth
}

// order moves each cell towards the mean of its neighbours, which avoids most crossings. It returns the height.
func order(columns [][]*cell) (height int) {
	total := func(column []*cell) (sum int) {
		for _, c := range column {
			sum += c.height
		}
		return sum
	}
	for _, column := range columns {
		height = max(height, total(column))
	}
	arrange := func(column []*cell, neighbours func(*cell) []*cell) {
		for _, c := range column {
			if others := neighbours(c); len(others) > 0 {
				c.y = 0
				for _, other := range others {
					c.y += other.y
				}
				c.y /= len(others)
			}
		}
		slices.SortStableFunc(column, func(a, b *cell) int { return a.y - b.y })
		// A column with room to spare spreads out, which leaves space for the labels of edges.
		spare := (height - total(column)) / max(len(column), 1)
		y := spare / 2
		for _, c := range column {
			c.y = y + c.height/2
			y += c.height + spare
		}
	}
	for range 3 {
		for _, column := range columns {
			arrange(column, func(c *cell) []*cell { return c.left })
		}
		for _, column := range slices.Backward(columns) {
			arrange(column, func(c *cell) []*cell { return c.right })
		}
	}
	return height
}
