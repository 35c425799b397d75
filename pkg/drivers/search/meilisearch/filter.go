package meilisearch

import (
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
)

// maxFilterValueBytes is the length at which Meilisearch cuts the values that it filters by.
const maxFilterValueBytes = 468

var (
	escaper   = strings.NewReplacer(`\`, `\\`, `"`, `\"`)
	operators = map[filter.Op]string{filter.Greater: ">", filter.GreaterOrEqual: ">=", filter.Less: "<", filter.LessOrEqual: "<="}
)

// quote is the only way for a name or a value into a filter, because Meilisearch has no parameters. It reads numbers
// and booleans in quotes too.
func quote(value any) string { return `"` + escaper.Replace(fmt.Sprint(value)) + `"` }

// compile returns a filter in the syntax of Meilisearch, or "" if it matches everything. attribute names a path.
func compile(e *filter.Expr, attribute func(path []string) (string, error)) (string, error) {
	if e == nil {
		return "", nil
	}
	if e.Path != nil {
		name, err := attribute(e.Path)
		if err != nil {
			return "", err
		}
		return condition(quote(name), e)
	}
	var parts []string
	for _, child := range e.Children {
		part, err := compile(child, attribute)
		if err != nil {
			return "", err
		}
		if part != "" {
			parts = append(parts, "("+part+")")
		}
	}
	switch {
	case e.Op == filter.And:
		return strings.Join(parts, " AND "), nil
	case e.Op == filter.Or && len(parts) < len(e.Children):
		return "", nil
	case e.Op == filter.Or:
		return strings.Join(parts, " OR "), nil
	case parts == nil:
		return "", status.Error(codes.InvalidArgument, "Meilisearch cannot negate an empty filter: give $not a condition")
	}
	return "NOT " + parts[0], nil
}

func condition(name string, e *filter.Expr) (string, error) {
	var values []string
	for _, value := range e.Values {
		if text, _ := value.(string); len(text) > maxFilterValueBytes {
			return "", status.Errorf(codes.InvalidArgument, "a value in the filter has %d bytes: the limit of Meilisearch is %d", len(text), maxFilterValueBytes)
		}
		if value != nil && value != "" {
			values = append(values, quote(value))
		}
	}
	if e.Op == filter.Exists {
		return name + " EXISTS", nil
	}
	if e.Op != filter.In {
		return name + " " + operators[e.Op] + " " + quote(e.Values[0]), nil
	}
	// In Meilisearch, nothing equals null or the empty string.
	text := name + " IN [" + strings.Join(values, ", ") + "]"
	if slices.Contains(e.Values, nil) {
		text += " OR " + name + " IS NULL"
	}
	if slices.Contains(e.Values, "") {
		text += " OR " + name + " IS EMPTY"
	}
	return text, nil
}
