// Package jsonquery is the query of the state API in the form in which drivers get it. It defines what a query
// means, and statetest.RunQueries tests that.
//
// A value is what encoding/json decodes with UseNumber: nil, bool, json.Number, string, []any or map[string]any. A
// field that is missing counts as null, and so does every field of what is no object. Numbers are compared by their
// value, and strings by their bytes. A database decides itself whether paths and comparisons look into arrays.
package jsonquery

import (
	"context"
	"strings"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// Finder is a driver that executes queries. The building block prefers it to contrib.Querier, whose results it can
// only filter. It calls Find concurrently, with a time limit in the context.
type Finder interface {
	// Find returns the values that the query owns, that have not expired, match its filter and come after its
	// position. It sorts them, leaves out the first Skip, and returns Limit of them unless fewer are left.
	Find(ctx context.Context, q *Query) ([]Result, error)
}

// Result is a value that a query has found. Its key includes the store's prefix.
type Result struct {
	contrib.QueryItem

	// Sorted has the value of each field of the query's Sort, as the database sees it. Query.SortedBy returns
	// that for JSON. For a value whose fields the database cannot see, it is SortedBy(nil).
	Sorted []any
	// Cursor is for a database that can resume a query without Sort only by a token of its own. Only that of the last
	// result counts. It comes back in After.
	Cursor string
}

// Position returns the place of the result in the order of its query.
func (r *Result) Position() Position { return Position{Sorted: r.Sorted, Key: r.Key, Cursor: r.Cursor} }

// Query selects a page of an app's values. All its texts come from users.
type Query struct {
	// Prefix is how the app's keys begin, with the separator. It is empty for the keyPrefix none. See Owns.
	Prefix string
	// Filter is nil if all values match.
	Filter *Filter
	// Sort orders the results by Compare. Ties are ordered by key, always upward. The database chooses the order of
	// keys, but uses the same for After. Without Sort, any fixed order will do.
	Sort []Order
	// After is the last result of the page before, or nil.
	After *Position
	// Skip is above 0 only for the tokens of Dapr and of earlier releases, which count results.
	Skip int
	// Limit is 0 for all results.
	Limit int
	// Metadata holds the request's metadata, for the driver.
	Metadata map[string]string
}

// Owns reports whether a key in the database is the app's own: it has the prefix, and no separator after that. The
// keys of actors and workflows have more separators.
func (q *Query) Owns(key string) bool {
	own, ok := strings.CutPrefix(key, q.Prefix)
	return ok && !strings.Contains(own, component.KeySeparator)
}

// Path has the names of the fields that lead to a value, at least one. A name can be any text without a dot.
type Path []string

// Order sorts by one field.
type Order struct {
	Path       Path
	Descending bool
}

// Position is the place of a result in the order of a query.
type Position struct {
	// Sorted has one value for each Order.
	Sorted []any
	// Key is the result's key in the database, including the store's prefix.
	Key string
	// Cursor is the database's own token for resuming a query without Sort, or "" if it needs none.
	Cursor string
}

// Operator is what a Filter does.
type Operator string

// The operators. The API's EQ is In with one value, and its NEQ is NotIn.
const (
	And Operator = "AND"
	Or  Operator = "OR"
	// In matches a field that equals one of Values, which may be none. Values of different types are not equal.
	In Operator = "IN"
	// NotIn matches whatever In does not, so also a missing field.
	NotIn Operator = "NOT IN"
	// These have one value, which is a bool, a number or a string. They match only fields of the same type.
	Less           Operator = "<"
	LessOrEqual    Operator = "<="
	Greater        Operator = ">"
	GreaterOrEqual Operator = ">="
)

// Filter is a condition for values.
type Filter struct {
	Operator Operator
	// Filters are the two or more operands of And and Or.
	Filters []*Filter
	// Path and Values are the operands of the other operators.
	Path   Path
	Values []any
}
