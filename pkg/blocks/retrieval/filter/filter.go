// Package filter is the filter language of the search and vector blocks. It parses a filter, evaluates it in memory,
// and compiles it for SQLite and PostgreSQL.
//
// A document is a JSON object as encoding/json decodes it, so its numbers are float64. A path leads through objects,
// and through the objects in an array, so it can have several values. A comparison holds if it holds for one of those
// or, if that is an array, for one of its elements. An array directly inside an array is opaque.
// Values of different types are never equal, and have no order. Strings are ordered by their bytes.
package filter

import (
	"cmp"
	"slices"
)

// Op is the kind of an Expr. Parse writes $eq as In, and $ne, $nin and "$exists": false with Not.
type Op int

// The kinds of expressions.
const (
	And    Op = iota // all of Children hold; true if there are none
	Or               // one of Children holds; there is at least one
	Not              // the only child does not hold
	Exists           // Path has a value, which may be null
	In               // Path equals one of Values; false if there are none
	Greater
	GreaterOrEqual
	Less
	LessOrEqual
)

// Expr is a node of a filter's syntax tree. A nil *Expr matches every document.
type Expr struct {
	Op Op
	// Children are set for And, Or and Not.
	Children []*Expr
	// Path has the keys that lead to the field, for all other kinds. They are user input.
	Path []string
	// Values are strings, finite float64 values, bools or nil for In. The four comparisons of order have one value,
	// a string or a float64.
	Values []any
}

// Match reports whether a document passes the filter.
func (e *Expr) Match(document map[string]any) bool {
	if e == nil {
		return true
	}
	switch e.Op {
	case And:
		return !slices.ContainsFunc(e.Children, func(c *Expr) bool { return !c.Match(document) })
	case Or:
		return slices.ContainsFunc(e.Children, func(c *Expr) bool { return c.Match(document) })
	case Not:
		return !e.Children[0].Match(document)
	}
	return e.holdsAt(document, e.Path)
}

// holdsAt reports whether the condition holds for a value at the rest of its path below parent.
func (e *Expr) holdsAt(parent any, path []string) bool {
	if len(path) == 0 {
		return e.holdsFor(parent)
	}
	object, _ := parent.(map[string]any)
	value, found := object[path[0]]
	if !found || e.Op == Exists && len(path) == 1 {
		return found
	}
	if elements, ok := value.([]any); ok {
		return slices.ContainsFunc(elements, func(element any) bool { return e.holdsAt(element, path[1:]) })
	}
	return e.holdsAt(value, path[1:])
}

func (e *Expr) holdsFor(value any) bool {
	if e.Op == In {
		return slices.Contains(e.Values, value) // Values are scalars, so no two maps or slices are compared
	}
	switch bound := e.Values[0].(type) {
	case string:
		return inOrder(e.Op, value, bound)
	case float64:
		return inOrder(e.Op, value, bound)
	}
	return false
}

func inOrder[T cmp.Ordered](op Op, value any, bound T) bool {
	v, ok := value.(T)
	switch {
	case !ok:
		return false
	case op == Greater:
		return v > bound
	case op == GreaterOrEqual:
		return v >= bound
	case op == Less:
		return v < bound
	}
	return v <= bound
}
