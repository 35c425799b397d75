package cosmosdb

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"

	"github.com/hyperdapr/dapr/pkg/blocks/state/jsonquery"
)

// statement is SQL that selects at least the results of a query.
type statement struct {
	text       string
	parameters []azcosmos.QueryParameter
	ordered    bool // by the first field of the query's Sort
}

// selectAll returns the statement for the prefix and the filter of a query.
func selectAll(q *jsonquery.Query) *statement {
	s := new(statement)
	s.text = fmt.Sprintf(`SELECT * FROM d WHERE STARTSWITH(d.id, %[1]s) AND NOT CONTAINS(SUBSTRING(d.id, LENGTH(%[1]s), 1023), "||")`, s.parameter(q.Prefix))
	if q.Filter != nil {
		s.text += " AND " + s.filter(q.Filter)
	}
	return s
}

// selectNulls returns the statement for the values whose first field of Sort is null or missing.
func selectNulls(q *jsonquery.Query) *statement {
	s := selectAll(q)
	s.text += " AND " + s.in(s.field(q.Sort[0].Path), []any{nil})
	return s
}

// selectOthers returns the statement for the values whose first field of Sort is an array or an object.
func selectOthers(q *jsonquery.Query) *statement {
	s := selectAll(q)
	s.text += " AND " + s.in(s.field(q.Sort[0].Path), []any{[]any{}})
	return s
}

// selectScalars returns the statement for the values whose first field of Sort is a bool, a number or a string.
func selectScalars(q *jsonquery.Query, ordered bool) *statement {
	s := selectAll(q)
	s.ordered = ordered
	field, before, direction := s.field(q.Sort[0].Path), "<", "ASC"
	if q.Sort[0].Descending {
		before, direction = ">", "DESC"
	}
	s.text += fmt.Sprintf(" AND (IS_BOOL(%[1]s) OR IS_NUMBER(%[1]s) OR IS_STRING(%[1]s))", field)
	if q.After != nil {
		switch last := q.After.Sorted[0].(type) {
		case string:
			s.text += fmt.Sprintf(" AND NOT (IS_STRING(%[1]s) AND %[1]s %s %s)", field, before, s.parameter(last))
		case json.Number:
			s.text += fmt.Sprintf(" AND NOT (IS_NUMBER(%[1]s) AND %[1]s %s %s)", field, before, s.parameter(last))
		}
	}
	if ordered {
		s.text += " ORDER BY " + field + " " + direction
	}
	return s
}

func (s *statement) parameter(value any) string {
	if number, ok := value.(json.Number); ok {
		value = rounded(number)
	}
	name := "@p" + strconv.Itoa(len(s.parameters))
	s.parameters = append(s.parameters, azcosmos.QueryParameter{Name: name, Value: value})
	return name
}

var plainName = regexp.MustCompile(`^\w+$`)

// field writes plain names as literals, the form for which the service documents the use of its indexes.
func (s *statement) field(path jsonquery.Path) string {
	field := `d["value"]`
	for _, name := range path {
		if plainName.MatchString(name) {
			field += `["` + name + `"]`
		} else {
			field += "[" + s.parameter(name) + "]"
		}
	}
	return field
}

// filter returns a condition that is true if f matches. It can also be true otherwise.
func (s *statement) filter(f *jsonquery.Filter) string {
	switch f.Operator {
	case jsonquery.And, jsonquery.Or:
		parts := make([]string, len(f.Filters))
		for i, part := range f.Filters {
			parts[i] = s.filter(part)
		}
		return "(" + strings.Join(parts, " "+string(f.Operator)+" ") + ")"
	case jsonquery.In:
		return s.in(s.field(f.Path), f.Values)
	case jsonquery.NotIn:
		return s.notIn(s.field(f.Path), f.Values)
	}
	field, operator := s.field(f.Path), string(f.Operator)
	switch f.Values[0].(type) {
	case bool:
		return "IS_BOOL(" + field + ")"
	case json.Number: // a number that is rounded to the same one can still be larger or smaller
		operator = operator[:1] + "="
	}
	return field + " " + operator + " " + s.parameter(f.Values[0])
}

func (s *statement) in(field string, values []any) string {
	var parts, scalars []string
	for _, value := range values {
		switch jsonquery.RankOf(value) {
		case jsonquery.RankNull:
			parts = append(parts, fmt.Sprintf("NOT IS_DEFINED(%[1]s) OR IS_NULL(%[1]s)", field))
		case jsonquery.RankOther:
			parts = append(parts, fmt.Sprintf("IS_ARRAY(%[1]s) OR IS_OBJECT(%[1]s)", field))
		default:
			scalars = append(scalars, s.parameter(value))
		}
	}
	if len(scalars) > 0 {
		parts = append(parts, field+" IN ("+strings.Join(scalars, ", ")+")")
	}
	if len(parts) == 0 {
		return "false"
	}
	return "(" + strings.Join(parts, " OR ") + ")"
}

func (s *statement) notIn(field string, values []any) string {
	condition := "true"
	for _, value := range values {
		switch value.(type) {
		case nil:
			condition += fmt.Sprintf(" AND IS_DEFINED(%[1]s) AND NOT IS_NULL(%[1]s)", field)
		case bool:
			condition += fmt.Sprintf(" AND NOT (IS_BOOL(%[1]s) AND %[1]s = %s)", field, s.parameter(value))
		case string:
			condition += fmt.Sprintf(" AND NOT (IS_STRING(%[1]s) AND %[1]s = %s)", field, s.parameter(value))
		}
	}
	return "(" + condition + ")"
}
