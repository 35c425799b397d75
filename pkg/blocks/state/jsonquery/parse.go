package jsonquery

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/dapr/components-contrib/state/query"
)

// The limits of a query.
const (
	maxComparisons = 1000
	maxValues      = 10_000 // of all comparisons
	maxOrders      = 16
	maxNames       = 32 // of a path
)

// ParseLibrary returns the library's form of a query in JSON, with the sort orders in upper case.
func ParseLibrary(text []byte) (q query.Query, err error) {
	if err := json.Unmarshal(text, &q); err != nil {
		return q, err
	}
	for i, by := range q.Sort {
		order := strings.ToUpper(by.Order)
		if order != "" && order != query.ASC && order != query.DESC {
			return q, fmt.Errorf("the sort order is %.40q: write ASC or DESC", by.Order)
		}
		q.Sort[i].Order = order
	}
	return q, nil
}

// Parse returns the query in the JSON for the keys with the prefix.
func Parse(text []byte, prefix string) (*Query, error) {
	given, err := ParseLibrary(text)
	if err != nil {
		return nil, err
	}
	if len(given.Sort) > maxOrders {
		return nil, fmt.Errorf("it sorts by more than %d fields", maxOrders)
	}
	q := &Query{Prefix: prefix, Limit: max(given.Page.Limit, 0), Sort: make([]Order, len(given.Sort))}
	for i, by := range given.Sort {
		q.Sort[i].Descending = by.Order == query.DESC
		if q.Sort[i].Path, err = parsePath(by.Key); err != nil {
			return nil, err
		}
	}
	if q.Filter, err = parseFilter(text); err != nil {
		return nil, err
	}
	return q, q.resume(given.Page.Token)
}

// decode keeps all digits of numbers.
func decode(text []byte, into any) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	return decoder.Decode(into)
}

var errNUL = errors.New("names and values must not contain NUL")

func parsePath(field string) (Path, error) {
	if strings.Count(field, ".") >= maxNames {
		return nil, fmt.Errorf("the field %.40q has more than %d parts", field, maxNames)
	}
	if hasNUL(field) {
		return nil, errNUL
	}
	return strings.Split(field, "."), nil
}

func hasNUL(value any) bool {
	switch value := value.(type) {
	case string:
		return strings.ContainsRune(value, 0)
	case []any:
		return slices.ContainsFunc(value, hasNUL)
	case map[string]any:
		for name, field := range value {
			if hasNUL(name) || hasNUL(field) {
				return true
			}
		}
	}
	return false
}

// parseFilter reads the filter again, because the library rounds its numbers.
func parseFilter(text []byte) (*Filter, error) {
	var exact struct{ Filter map[string]any }
	if err := decode(text, &exact); err != nil || len(exact.Filter) == 0 {
		return nil, err
	}
	parsed, err := query.ParseFilter(exact.Filter)
	if err != nil {
		return nil, err
	}
	return new(converter).convert(parsed)
}

// converter counts the parts of a filter while it converts that.
type converter struct{ comparisons, values int }

func (c *converter) convert(filter query.Filter) (*Filter, error) {
	switch f := filter.(type) {
	case *query.AND:
		return c.join(And, f.Filters)
	case *query.OR:
		return c.join(Or, f.Filters)
	case *query.IN:
		return c.compare(f.Key, In, f.Vals...)
	case *query.EQ:
		return c.compare(f.Key, In, f.Val)
	case *query.NEQ:
		return c.compare(f.Key, NotIn, f.Val)
	case *query.LT:
		return c.order(f.Key, Less, f.Val)
	case *query.LTE:
		return c.order(f.Key, LessOrEqual, f.Val)
	case *query.GT:
		return c.order(f.Key, Greater, f.Val)
	case *query.GTE:
		return c.order(f.Key, GreaterOrEqual, f.Val)
	}
	return nil, errors.New("it has an unknown filter")
}

func (c *converter) join(operator Operator, filters []query.Filter) (_ *Filter, err error) {
	joined := &Filter{Operator: operator, Filters: make([]*Filter, len(filters))}
	for i, f := range filters {
		if joined.Filters[i], err = c.convert(f); err != nil {
			return nil, err
		}
	}
	return joined, nil
}

func (c *converter) order(field string, operator Operator, value any) (*Filter, error) {
	if rank := RankOf(value); rank == RankNull || rank == RankOther {
		return c.compare(field, In) // such values have no order, so nothing matches
	}
	return c.compare(field, operator, value)
}

func (c *converter) compare(field string, operator Operator, values ...any) (*Filter, error) {
	c.comparisons++
	c.values += len(values)
	if c.comparisons > maxComparisons || c.values > maxValues {
		return nil, fmt.Errorf("the filter has more than %d comparisons or %d values", maxComparisons, maxValues)
	}
	if hasNUL(values) {
		return nil, errNUL
	}
	path, err := parsePath(field)
	return &Filter{Operator: operator, Path: path, Values: append([]any{}, values...)}, err
}

// tokenVersion begins each token. The JSON of a token follows, in base64.
const tokenVersion = "v1."

type token struct {
	Sorted []any  `json:"s,omitempty"`
	Key    []byte `json:"k"` // without the prefix
	Cursor string `json:"c,omitempty"`
}

// Token returns the token for the page after a position.
func (q *Query) Token(p *Position) (string, error) {
	t := token{Key: []byte(strings.TrimPrefix(p.Key, q.Prefix)), Sorted: slices.Clone(p.Sorted), Cursor: p.Cursor}
	for i, value := range t.Sorted {
		if RankOf(value) == RankOther {
			t.Sorted[i] = []any{} // its content does not count, and can be large
		}
	}
	text, err := json.Marshal(t)
	return tokenVersion + base64.RawURLEncoding.EncodeToString(text), err
}

// resume makes the query begin where a token says.
func (q *Query) resume(text string) error {
	if text == "" {
		return nil
	}
	if count, err := strconv.ParseUint(text, 10, 31); err == nil {
		q.Skip = int(count)
		return nil
	}
	var t token
	encoded, known := strings.CutPrefix(text, tokenVersion)
	data, err := base64.RawURLEncoding.DecodeString(encoded)
	decoded := known && err == nil && decode(data, &t) == nil
	if !decoded || len(t.Sorted) != len(q.Sort) {
		return fmt.Errorf("the token %.40q is not that of a page of this query: start again without a token", text)
	}
	q.After = &Position{Sorted: t.Sorted, Key: q.Prefix + string(t.Key), Cursor: t.Cursor}
	return nil
}
