package sqlite

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/filter"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search/internal/sqlsearch"
)

// Search implements search.Driver. The score is that of BM25.
func (s *store) Search(ctx context.Context, index string, q search.Query) (page search.Page, err error) {
	words, all, err := sqlsearch.Words(q)
	if err != nil {
		return page, err
	}
	columns, from, args := matches(q, words, all)
	order, allArgs := orderBy(q.Sort, args)
	if len(words) > 0 {
		order += "score DESC, "
	}
	// The inner query ranks the matches, so that only the content of one page is read.
	query := fmt.Sprintf(`SELECT id, content, metadata, score FROM (SELECT %s %s ORDER BY %[3]s hit LIMIT %d OFFSET %d)
		CROSS JOIN {documents} d ON d.n = hit ORDER BY %[3]s hit`, columns, from, order, q.Limit+1, q.Offset)
	count := fmt.Sprintf("SELECT count(*) FROM (SELECT 1 %s LIMIT %d)", from, sqlsearch.MaxCounted)
	err = within(ctx, s.file.Read, index, func(t tables) error {
		var reader sqlsearch.Reader
		var hits []search.Hit
		err := t.each(ctx, query, allArgs, func(rows *sql.Rows) (err error) {
			var hit search.Hit
			hit.Document, err = reader.Scan(rows, &hit.Score)
			hits = append(hits, hit)
			return err
		})
		if err == nil {
			page, err = sqlsearch.Page(q, hits, func(total *int) error { return t.QueryRowContext(ctx, t.sql(count), args...).Scan(total) })
		}
		return err
	})
	return page, err
}

// matches returns the columns hit and score, and the clauses FROM and WHERE.
func matches(q search.Query, words []string, all bool) (columns, from string, args []any) {
	condition, args := filter.SQLite(q.Filter, "d.fields", nil)
	if len(words) == 0 {
		return "d.n AS hit, 0 AS score", fmt.Sprintf("FROM {documents} d WHERE %t AND %s", all, condition), args
	}
	var terms []string
	for _, word := range words {
		terms = append(terms, sqlsearch.Terms(word, q.SearchFields, `"`, "*")...)
	}
	args = append(args, strings.Join(terms, " OR "))
	from = "FROM {words}"
	if q.Filter != nil || len(q.Sort) > 0 {
		from += " CROSS JOIN {documents} d ON d.n = {words}.rowid"
	}
	return "{words}.rowid AS hit, -bm25({words}) AS score", fmt.Sprintf("%s WHERE {words} MATCH ?%d AND %s", from, len(args), condition), args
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
