package postgresql

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/jsonquery"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// jsonStore is a store whose values the server can query.
type jsonStore struct{ *store }

// Features implements state.Store.
func (s jsonStore) Features() []state.Feature {
	return append(s.store.Features(), state.FeatureQueryAPI)
}

// Find implements jsonquery.Finder.
func (s jsonStore) Find(ctx context.Context, q *jsonquery.Query) ([]jsonquery.Result, error) {
	var b builder
	condition := b.query(q)
	rows, err := collectAlone(ctx, s.store, scanRow, s.sql.selectRows+" AND "+condition, b.args...)
	if err != nil {
		return nil, err
	}
	results := make([]jsonquery.Result, len(rows))
	for i, row := range rows {
		// The server sees a binary value as a string, and so does SortedBy.
		results[i] = jsonquery.Result{QueryItem: state.QueryItem{Key: row.Key, ETag: row.ETag}, Sorted: q.SortedBy(row.Value)}
		if results[i].Data, err = row.Data(); err != nil {
			results[i].Error = err.Error()
		}
	}
	return results, nil
}

// builder writes the SQL of a query. Every text of the query becomes a parameter.
type builder struct{ args []any }

// query returns the condition, the order and the limits.
func (b *builder) query(q *jsonquery.Query) string {
	own := likeEscaper.Replace(q.Prefix) + "%"
	sql := fmt.Sprintf("key LIKE %s AND key NOT LIKE %s", b.parameter(own, "text"), b.parameter(own+component.KeySeparator+"%", "text"))
	if q.Filter != nil {
		sql += " AND " + b.filter(q.Filter)
	}
	fields := make([]string, len(q.Sort))
	var order []string
	for i, by := range q.Sort {
		fields[i] = b.field(by.Path)
		for _, part := range sortKey(fields[i]) {
			if by.Descending {
				part += " DESC"
			}
			order = append(order, part)
		}
	}
	if q.After != nil {
		sql += " AND " + b.after(q, fields)
	}
	sql += " ORDER BY " + strings.Join(append(order, "key"), ", ")
	if q.Limit > 0 {
		sql += " LIMIT " + b.parameter(q.Limit, "int8")
	}
	return sql + " OFFSET " + b.parameter(q.Skip, "int8")
}

func (b *builder) parameter(value any, typ string) string {
	b.args = append(b.args, value)
	return "$" + strconv.Itoa(len(b.args)) + "::" + typ
}

func (b *builder) value(value any) string {
	text, _ := json.Marshal(value) // it came from JSON
	return b.parameter(string(text), "jsonb")
}

// field returns the jsonb at a path, which is JSON's null if it is missing.
func (b *builder) field(path jsonquery.Path) string {
	return "COALESCE(" + b.descend(path) + ", 'null'::jsonb)"
}

// descend returns the jsonb at a path, which is NULL if it is missing.
func (b *builder) descend(path jsonquery.Path) string {
	steps := []string{"value"}
	for _, name := range path {
		steps = append(steps, b.parameter(name, "text"))
	}
	return strings.Join(steps, " -> ")
}

// inStrings returns the condition for a field that is one of some strings. It has the expression value->'a'->>'b' of
// Dapr's queries, for which users have created indexes.
func (b *builder) inStrings(path jsonquery.Path, values []any) string {
	last := len(path) - 1
	object, name := b.descend(path[:last]), b.parameter(path[last], "text")
	texts := make([]string, len(values))
	for i, value := range values {
		texts[i] = b.parameter(value, "text")
	}
	return fmt.Sprintf("(%[1]s ->> %[2]s IN (%[3]s) AND jsonb_typeof(%[1]s -> %[2]s) = 'string')", object, name, strings.Join(texts, ", "))
}

func notString(value any) bool { return jsonquery.RankOf(value) != jsonquery.RankString }

func (b *builder) filter(f *jsonquery.Filter) string {
	var parts []string
	switch f.Operator {
	case jsonquery.And, jsonquery.Or:
		for _, operand := range f.Filters {
			parts = append(parts, b.filter(operand))
		}
		return "(" + strings.Join(parts, " "+string(f.Operator)+" ") + ")"
	case jsonquery.In, jsonquery.NotIn:
		if len(f.Values) == 0 {
			return strconv.FormatBool(f.Operator == jsonquery.NotIn)
		}
		if f.Operator == jsonquery.In && !slices.ContainsFunc(f.Values, notString) {
			return b.inStrings(f.Path, f.Values)
		}
		for _, value := range f.Values {
			parts = append(parts, b.value(value))
		}
		return fmt.Sprintf("%s %s (%s)", b.field(f.Path), f.Operator, strings.Join(parts, ", "))
	}
	field, value := b.field(f.Path), b.value(f.Values[0])
	return fmt.Sprintf("(jsonb_typeof(%s) = jsonb_typeof(%s) AND %s)", field, value, compare(field, f.Operator, value))
}

// after returns the condition for the results that follow the query's position.
func (b *builder) after(q *jsonquery.Query, fields []string) string {
	sql := "key > " + b.parameter(q.After.Key, "text")
	for i := len(fields) - 1; i >= 0; i-- {
		beyond := jsonquery.Greater
		if q.Sort[i].Descending {
			beyond = jsonquery.Less
		}
		value := b.value(q.After.Sorted[i])
		sql = fmt.Sprintf("(%s OR %s AND %s)", compare(fields[i], beyond, value), compare(fields[i], "=", value), sql)
	}
	return sql
}

func compare(a string, operator jsonquery.Operator, b string) string {
	return fmt.Sprintf("(%s) %s (%s)", strings.Join(sortKey(a), ", "), operator, strings.Join(sortKey(b), ", "))
}

// sortKey returns the expressions that order jsonb as jsonquery.Compare does. The server's own order has the types in
// another sequence, and strings by the rules of a language.
func sortKey(jsonb string) []string {
	byType := "CASE jsonb_typeof(" + jsonb + ") "
	text := "(" + jsonb + " #>> '{}')"
	return []string{
		byType + "WHEN 'null' THEN 0 WHEN 'boolean' THEN 1 WHEN 'number' THEN 2 WHEN 'string' THEN 3 ELSE 4 END",
		byType + "WHEN 'number' THEN " + text + "::numeric ELSE 0 END",
		"convert_to(" + byType + "WHEN 'string' THEN " + text + " WHEN 'boolean' THEN " + text + " ELSE '' END, 'UTF8')",
	}
}
