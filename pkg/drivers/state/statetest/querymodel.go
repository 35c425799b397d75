package statetest

import (
	"cmp"
	"encoding/json"
	"maps"
	"math/big"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
)

// object is JSON. The model shares no code with the drivers.
type object = map[string]any

// scalars are the values of fields. A comparison as text, as float64 or by a language's rules orders them differently.
func scalars() []any {
	values := []any{nil, false, true, "", "9", "10", "true", "null", "a", "B", "a ", "ab", "é", "z", "$n", "it's", `"`, `\`, "%", "🚀"}
	for _, n := range strings.Fields("-10 -1 0 0.5 1 1.0 9 10 1e1 2500000 9007199254740992 9007199254740993 1e21") {
		values = append(values, json.Number(n))
	}
	return values
}

// oddFields returns names that a database may take for its own syntax.
func oddFields() []string {
	return []string{
		"driver's licence", `a"b`, `a\b`, "a b", "a-b", "a,b", "{a}", "a[0]", "a]", "$a", "$1", "@p0", "?", "%s", "*", "0", "", "É", "é", "世",
		"value", "select", "NULL", "_id", "id", "a') OR ('1'='1", "a;--",
	}
}

// model has values, and makes queries for them.
type model struct {
	*rand.Rand

	values map[string]any
}

func pick[T any](m *model, from []T) T { return from[m.IntN(len(from))] }

// field is the value of a field. Its arrays have nothing that a filter asks for, because some databases look into them.
func (m *model) field() any {
	if m.IntN(8) == 0 {
		return pick(m, []any{object{}, object{"x": "y"}, []any{}, []any{object{"x": "y"}}})
	}
	return pick(m, scalars())
}

func (m *model) value() any {
	value := object{"few": pick(m, []any{"x", "y", json.Number("1")})}
	for _, name := range []string{"a", "b"} {
		if m.IntN(6) > 0 {
			value[name] = m.field()
		}
	}
	value["in"] = pick(m, []any{object{"a": m.field()}, object{"a": m.field()}, object{"a": m.field()}, object{}, "a", nil})
	return value
}

func (m *model) path() string { return pick(m, []string{"a", "a", "b", "few", "in.a", "none"}) }

func (m *model) filter(depth int) object {
	if depth > 0 && m.IntN(2) == 0 {
		return object{pick(m, []string{"AND", "OR", "OR"}): []any{m.filter(depth - 1), m.filter(depth - 1)}}
	}
	operator := pick(m, []string{"EQ", "NEQ", "GT", "GTE", "LT", "LTE", "IN"})
	if operator != "IN" {
		return object{operator: object{m.path(): pick(m, scalars())}}
	}
	values := make([]any, m.IntN(6))
	for i := range values {
		values[i] = pick(m, scalars())
	}
	return object{operator: object{m.path(): values}}
}

func (m *model) sort() []object {
	sort := make([]object, m.IntN(3))
	for i := range sort {
		sort[i] = object{"key": m.path(), "order": pick(m, []string{"", "ASC", "asc", "DESC", "desc", "Desc"})}
	}
	return sort
}

// keys returns the results of a query. Every database orders the model's keys in the same way.
func (m *model) keys(filter object, sort []object) []string {
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(m.values)), func(key string) bool { return !matches(filter, m.values[key]) })
	slices.SortStableFunc(keys, func(a, b string) int {
		for _, by := range sort {
			path, direction := by["key"].(string), by["order"].(string)
			order := compareFields(fieldOf(m.values[a], path), fieldOf(m.values[b], path))
			if strings.EqualFold(direction, "desc") {
				order = -order
			}
			if order != 0 {
				return order
			}
		}
		return 0
	})
	return keys
}

func fieldOf(value any, path string) any {
	for name := range strings.SplitSeq(path, ".") {
		fields, _ := value.(object)
		value = fields[name]
	}
	return value
}

func compareFields(a, b any) int {
	parts := func(value any) (rank int, number *big.Rat, text string) {
		number = new(big.Rat)
		switch value := value.(type) {
		case nil:
			return 0, number, ""
		case bool:
			return map[bool]int{false: 1, true: 2}[value], number, ""
		case json.Number:
			number.SetString(string(value))
			return 3, number, ""
		case string:
			return 4, number, value
		}
		return 5, number, ""
	}
	rankA, numberA, textA := parts(a)
	rankB, numberB, textB := parts(b)
	return cmp.Or(rankA-rankB, numberA.Cmp(numberB), strings.Compare(textA, textB))
}

func matches(filter object, value any) bool {
	for operator, operand := range filter {
		if parts, joins := operand.([]any); joins {
			first, second := matches(parts[0].(object), value), matches(parts[1].(object), value)
			return first && second || operator == "OR" && first != second
		}
		for path, wanted := range operand.(object) {
			return holds(operator, fieldOf(value, path), wanted)
		}
	}
	return true
}

func holds(operator string, field, wanted any) bool {
	if operator == "IN" {
		return slices.ContainsFunc(wanted.([]any), func(one any) bool { return holds("EQ", field, one) })
	}
	order := compareFields(field, wanted)
	ordered := wanted != nil && reflect.TypeOf(field) == reflect.TypeOf(wanted)
	return map[string]bool{
		"EQ": order == 0, "NEQ": order != 0,
		"GT": ordered && order > 0, "GTE": ordered && order >= 0, "LT": ordered && order < 0, "LTE": ordered && order <= 0,
	}[operator]
}
