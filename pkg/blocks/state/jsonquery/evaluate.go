package jsonquery

import (
	"cmp"
	"encoding/json"
	"maps"
	"math/big"
	"slices"
	"strings"
)

// Rank is the place of a type in the order of values.
type Rank int

// The ranks, upward.
const (
	RankNull Rank = iota // also a missing field
	RankBool
	RankNumber
	RankString
	RankOther // arrays and objects, which all tie
)

// RankOf returns the rank of a value.
func RankOf(value any) Rank {
	switch value.(type) {
	case nil:
		return RankNull
	case bool:
		return RankBool
	case json.Number:
		return RankNumber
	case string:
		return RankString
	}
	return RankOther
}

// Compare orders two values: by their ranks, and then false before true, numbers by value and strings by bytes.
func Compare(a, b any) int {
	if order := cmp.Compare(RankOf(a), RankOf(b)); order != 0 {
		return order
	}
	switch a := a.(type) {
	case bool:
		if a == b {
			return 0
		}
		if a {
			return 1
		}
		return -1
	case json.Number:
		return compareNumbers(a, b.(json.Number))
	case string:
		return strings.Compare(a, b.(string))
	}
	return 0
}

// compareNumbers tells numbers apart by their first 70 digits.
func compareNumbers(a, b json.Number) int {
	const bits = 256
	x, _, errX := big.ParseFloat(string(a), 10, bits, big.ToNearestEven)
	y, _, errY := big.ParseFloat(string(b), 10, bits, big.ToNearestEven)
	if errX != nil || errY != nil { // the exponent is too large
		roughA, _ := a.Float64()
		roughB, _ := b.Float64()
		return cmp.Compare(roughA, roughB)
	}
	return x.Cmp(y)
}

func equal(a, b any) bool {
	switch a := a.(type) {
	case []any:
		other, ok := b.([]any)
		return ok && slices.EqualFunc(a, other, equal)
	case map[string]any:
		other, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, other, equal)
	}
	return Compare(a, b) == 0
}

// Decode returns the value of JSON, or nil if the text is none.
func Decode(text []byte) (value any) {
	if decode(text, &value) != nil {
		return nil
	}
	return value
}

// In returns the field of a value.
func (p Path) In(value any) any {
	for _, name := range p {
		object, _ := value.(map[string]any)
		value = object[name]
	}
	return value
}

// SortedBy returns the fields of a value in JSON by which the query sorts.
func (q *Query) SortedBy(text []byte) []any {
	if len(q.Sort) == 0 {
		return nil
	}
	value := Decode(text)
	sorted := make([]any, len(q.Sort))
	for i, by := range q.Sort {
		sorted[i] = by.Path.In(value)
	}
	return sorted
}

// ComparePositions orders two results of the query, with keys in the order of their bytes.
func (q *Query) ComparePositions(a, b Position) int {
	for i, by := range q.Sort {
		order := Compare(a.Sorted[i], b.Sorted[i])
		if by.Descending {
			order = -order
		}
		if order != 0 {
			return order
		}
	}
	return strings.Compare(a.Key, b.Key)
}

// Matches evaluates the filter, for a database that cannot do all of it. A nil filter matches every value.
func (f *Filter) Matches(value any) bool {
	if f == nil {
		return true
	}
	field := f.Path.In(value)
	switch f.Operator {
	case And:
		return !slices.ContainsFunc(f.Filters, func(part *Filter) bool { return !part.Matches(value) })
	case Or:
		return slices.ContainsFunc(f.Filters, func(part *Filter) bool { return part.Matches(value) })
	case In, NotIn:
		return slices.ContainsFunc(f.Values, func(v any) bool { return equal(field, v) }) == (f.Operator == In)
	}
	if RankOf(field) != RankOf(f.Values[0]) {
		return false
	}
	switch order := Compare(field, f.Values[0]); {
	case order < 0:
		return f.Operator == Less || f.Operator == LessOrEqual
	case order > 0:
		return f.Operator == Greater || f.Operator == GreaterOrEqual
	}
	return f.Operator == LessOrEqual || f.Operator == GreaterOrEqual
}
