package sqlite

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/drivers/search/sqlsearch"
)

func (t tables) Select(ctx context.Context, s sqlsearch.Selection, do sqlsearch.Each) error {
	score, from, args := clauses(s)
	order, args := orderBy(s.Sort, args)
	switch {
	case s.Words != nil:
		order += "score DESC, "
	case s.Slots != nil:
		order += "score, "
	}
	// The inner query orders the documents, so that only the content of one page is read.
	query := fmt.Sprintf(`SELECT id, content, metadata, score FROM (SELECT d.n AS hit, %s AS score %s ORDER BY %[3]s hit LIMIT %d OFFSET %d)
		CROSS JOIN {documents} d ON d.n = hit ORDER BY %[3]s hit`, score, from, order, s.Limit, s.Offset)
	return t.each(ctx, do, query, args...)
}

func (t tables) Examine(ctx context.Context, s sqlsearch.Selection, cursor string, do sqlsearch.Each) error {
	after, err := rowOf(cursor)
	if err != nil {
		return err
	}
	_, from, args := clauses(sqlsearch.Selection{Slots: s.Slots})
	if s.Slots == nil {
		from += fmt.Sprintf(" AND d.n > %d ORDER BY d.n", after)
	}
	condition, args := filter.SQLite(s.Filter, "d.fields", args)
	return t.each(ctx, do, fmt.Sprintf("SELECT d.id, d.n, %s %s LIMIT %d", condition, from, s.Limit), args...)
}

func (t tables) Count(ctx context.Context, s sqlsearch.Selection) (count int, err error) {
	_, from, args := clauses(s)
	query := fmt.Sprintf("SELECT count(*) FROM (SELECT 1 %s LIMIT %d)", from, cmp.Or(s.Limit, -1))
	err = t.tx.QueryRowContext(ctx, t.sql(query), args...).Scan(&count)
	return count, err
}

// clauses returns the last column of a selection, and its clauses FROM and WHERE, in which d is the document.
func clauses(s sqlsearch.Selection) (score, from string, args []any) {
	condition, args := filter.SQLite(s.Filter, "d.fields", nil)
	switch {
	case s.Slots != nil:
		args = append(args, filter.JSON(s.Slots))
		return "wanted_slot.key", fmt.Sprintf(`FROM json_each(?%d) wanted_slot CROSS JOIN search_slots s ON s.index_n = {n} AND s.slot = wanted_slot.value
			CROSS JOIN {documents} d ON d.id = s.id WHERE %s`, len(args), condition), args
	case s.Words != nil:
		var terms []string
		for _, word := range s.Words {
			terms = append(terms, sqlsearch.LegacyTerms(word, s.Fields, `"`, "*")...)
		}
		args = append(args, strings.Join(terms, " OR "))
		return "-bm25({words})", fmt.Sprintf("FROM {words} CROSS JOIN {documents} d ON d.n = {words}.rowid WHERE {words} MATCH ?%d AND %s", len(args), condition), args
	}
	return "0", "FROM {documents} d WHERE " + condition, args
}

// orderBy returns the sort keys, each with a comma behind it.
func orderBy(clauses []search.Sort, args []any) (order string, _ []any) {
	for _, clause := range clauses {
		args = append(args, filter.SQLitePath(clause.Path))
		order += fmt.Sprintf(`CASE json_type(%[1]s) WHEN 'integer' THEN 0 WHEN 'real' THEN 0 WHEN 'text' THEN 1 WHEN 'true' THEN 2 WHEN 'false' THEN 2 ELSE 3 END,
			CASE WHEN json_type(%[1]s) NOT IN ('array', 'object') THEN json_extract(%[1]s) END`, fmt.Sprint("d.fields, ?", len(args)))
		if clause.Descending {
			order += " DESC"
		}
		order += ", "
	}
	return order, args
}
