package filter

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"unicode/utf8"
)

// The limits of a filter.
const (
	// MaxDepth limits the nesting of $and, $or and $not.
	MaxDepth = 16
	// MaxConditions limits the operators, field names and nested filters together.
	MaxConditions = 256
	// MaxValues limits the values of all conditions together.
	MaxValues = 10000
	// MaxPathBytes limits a field's name, with its dots.
	MaxPathBytes = 256
	// MaxPathKeys limits the keys in a field's name.
	MaxPathKeys = 16
)

// Parse returns the syntax tree of a filter, which is a decoded JSON object. The tree is nil for an empty filter.
// Every error is a mistake in the filter.
func Parse(filter map[string]any) (*Expr, error) {
	if len(filter) == 0 {
		return nil, nil
	}
	return new(parser).object(filter, nil, 0)
}

// ParsePath returns the keys of a field's name, such as "customer.region".
func ParsePath(name string) ([]string, error) {
	if len(name) > MaxPathBytes {
		return nil, fmt.Errorf("the field name %.40q… has %d bytes: the limit is %d", name, len(name), MaxPathBytes)
	}
	path := strings.Split(name, ".")
	switch {
	case len(path) > MaxPathKeys:
		return nil, fmt.Errorf("the field name %q has %d keys: the limit is %d", name, len(path), MaxPathKeys)
	case slices.Contains(path, ""):
		return nil, fmt.Errorf("the field name %q has an empty key: write a name such as customer.region", name)
	case !IsText(name):
		return nil, fmt.Errorf("the field name %q must be UTF-8 without NUL characters", name)
	}
	return path, nil
}

// IsText reports whether every database can store a string: it is UTF-8, and has no NUL character.
func IsText(s string) bool { return utf8.ValidString(s) && !strings.Contains(s, "\x00") }

type parser struct{ conditions, values int }

// object parses a filter or, with a path, the operators of one field.
func (p *parser) object(object map[string]any, path []string, depth int) (*Expr, error) {
	if depth > MaxDepth {
		return nil, fmt.Errorf("$and, $or and $not are nested more than %d levels deep", MaxDepth)
	}
	if p.conditions += max(len(object), 1); p.conditions > MaxConditions {
		return nil, fmt.Errorf("the filter has more than %d conditions: use $in for a list of values", MaxConditions)
	}
	all := &Expr{Op: And}
	for _, key := range slices.Sorted(maps.Keys(object)) {
		parse := p.entry
		if path != nil {
			parse = func(key string, value any, depth int) (*Expr, error) { return p.operator(path, key, value, depth) }
		}
		e, err := parse(key, object[key], depth)
		if err != nil {
			return nil, err
		}
		all.Children = append(all.Children, e)
	}
	if len(all.Children) == 1 {
		return all.Children[0], nil
	}
	return all, nil
}

func (p *parser) entry(key string, value any, depth int) (*Expr, error) {
	object, isObject := value.(map[string]any)
	switch {
	case key == "$and":
		return p.list(And, key, value, depth)
	case key == "$or":
		return p.list(Or, key, value, depth)
	case key == "$not" && isObject:
		return negate(p.object(object, nil, depth+1))
	case key == "$not":
		return nil, errors.New(`$not needs a filter, such as {"$not": {"color": "red"}}`)
	case strings.HasPrefix(key, "$"):
		return nil, fmt.Errorf("%.40q is not a logical operator: use $and, $or, $not or the name of a field", key)
	}
	path, err := ParsePath(key)
	if err != nil {
		return nil, err
	}
	var e *Expr
	switch {
	case !isObject:
		e, err = p.compare(In, path, value)
	case len(object) == 0:
		err = errors.New("the object has no operator: add one, such as $eq")
	default:
		e, err = p.object(object, path, depth)
	}
	if err != nil {
		return nil, fmt.Errorf("field %q: %w", key, err)
	}
	return e, nil
}

func (p *parser) list(op Op, key string, value any, depth int) (*Expr, error) {
	filters, _ := value.([]any)
	if len(filters) == 0 {
		return nil, fmt.Errorf("%s needs an array of at least one filter", key)
	}
	e := &Expr{Op: op}
	for _, f := range filters {
		object, ok := f.(map[string]any)
		if !ok {
			return nil, fmt.Errorf("each element of %s must be an object", key)
		}
		child, err := p.object(object, nil, depth+1)
		if err != nil {
			return nil, err
		}
		e.Children = append(e.Children, child)
	}
	return e, nil
}

func (p *parser) operator(path []string, name string, value any, depth int) (*Expr, error) {
	switch name {
	case "$eq":
		return p.compare(In, path, value)
	case "$ne":
		return negate(p.compare(In, path, value))
	case "$gt":
		return p.compare(Greater, path, value)
	case "$gte":
		return p.compare(GreaterOrEqual, path, value)
	case "$lt":
		return p.compare(Less, path, value)
	case "$lte":
		return p.compare(LessOrEqual, path, value)
	case "$in", "$nin":
		values, ok := value.([]any)
		if !ok {
			return nil, fmt.Errorf("%s needs an array", name)
		}
		if name == "$nin" {
			return negate(p.compare(In, path, values...))
		}
		return p.compare(In, path, values...)
	case "$exists":
		exists, ok := value.(bool)
		if !ok {
			return nil, errors.New("$exists needs true or false")
		}
		if exists {
			return &Expr{Op: Exists, Path: path}, nil
		}
		return negate(&Expr{Op: Exists, Path: path}, nil)
	case "$not":
		if object, _ := value.(map[string]any); len(object) > 0 {
			return negate(p.object(object, path, depth+1))
		}
		return nil, errors.New(`$not needs operators, such as {"$not": {"$gt": 5}}`)
	}
	return nil, fmt.Errorf("%.40q is not an operator: use $eq, $ne, $gt, $gte, $lt, $lte, $in, $nin or $exists, and dots for a nested field", name)
}

func (p *parser) compare(op Op, path []string, values ...any) (*Expr, error) {
	if p.values += len(values); p.values > MaxValues {
		return nil, fmt.Errorf("the filter has more than %d values", MaxValues)
	}
	for _, value := range values {
		switch v := value.(type) {
		case string:
			if !IsText(v) {
				return nil, errors.New("a string must be UTF-8 without NUL characters")
			}
		case float64:
			if math.IsNaN(v) || math.IsInf(v, 0) {
				return nil, fmt.Errorf("%v is not a finite number", v)
			}
		case bool, nil:
			if op != In {
				return nil, errors.New("$gt, $gte, $lt and $lte need a number or a string")
			}
		default:
			return nil, errors.New("a value must be a string, a number, a boolean or null: use $in for a list, and dots for a nested field")
		}
	}
	return &Expr{Op: op, Path: path, Values: values}, nil
}

func negate(e *Expr, err error) (*Expr, error) {
	if err != nil {
		return nil, err
	}
	return &Expr{Op: Not, Children: []*Expr{e}}, nil
}
