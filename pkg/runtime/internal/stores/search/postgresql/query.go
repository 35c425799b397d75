package postgresql

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/filter"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search/internal/sqlsearch"
)

// scores ranks the documents of the index $1 that match one of the terms $2. ts_rank does not know how rare a word is,
// so each rank is weighted as in BM25, by the share of the matching documents that have the word.
const scores = `WITH ranks AS (
		SELECT id, word, ts_rank(tokens, term, 1) AS rank, count(*) OVER (PARTITION BY word) AS frequency
		FROM unnest($2::text[]::tsquery[]) WITH ORDINALITY terms (term, word) JOIN {documents} ON tokens @@ term WHERE index_n = $1
	), scores AS (
		SELECT id, sum(rank * ln(((SELECT count(DISTINCT id) FROM ranks) + 1) / (frequency + 0.5)::float8) ORDER BY word) AS score FROM ranks GROUP BY id
	) `

// Search implements search.Driver.
func (s *store) Search(ctx context.Context, index string, q search.Query) (search.Page, error) {
	words, all, err := sqlsearch.Words(q)
	if err != nil {
		return search.Page{}, err
	}
	n, err := s.number(ctx, index)
	if err != nil {
		return search.Page{}, err
	}
	args := []any{n}
	ranked, matching, order := "SELECT id, content, metadata, 0::float8 FROM {documents} d", "", "id"
	if !all {
		terms := make([]string, len(words))
		for i, word := range words {
			terms[i] = strings.Join(sqlsearch.Terms(word, q.SearchFields, "'", ":*"), " | ")
		}
		args = append(args, terms)
		ranked = scores + "SELECT id, content, metadata, score FROM scores JOIN {documents} d USING (id)"
		matching = " AND tokens @@ ANY ($2::text[]::tsquery[])"
		order = "score DESC, id"
	}
	condition, args := filter.Postgres(q.Filter, "d.fields", args)
	where := " WHERE index_n = $1 AND " + condition
	sorted, allArgs := orderBy(q.Sort, args)
	allArgs = append(allArgs, q.Limit+1, q.Offset)
	rows, err := s.pool.Query(ctx, s.sql(fmt.Sprintf("%s ORDER BY %s LIMIT $%d OFFSET $%d", ranked+where, sorted+order, len(allArgs)-1, len(allArgs))), allArgs...)
	if err != nil {
		return search.Page{}, err
	}
	var reader sqlsearch.Reader
	hits, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (hit search.Hit, err error) {
		hit.Document, err = reader.Scan(row, &hit.Score)
		return hit, err
	})
	if err != nil {
		return search.Page{}, err
	}
	return sqlsearch.Page(q, hits, func(total *int) error {
		count := fmt.Sprintf("SELECT count(*) FROM (SELECT FROM {documents} d%s LIMIT %d) counted", where+matching, sqlsearch.MaxCounted)
		return s.pool.QueryRow(ctx, s.sql(count), args...).Scan(total)
	})
}

// orderBy returns the sort keys, each with a comma behind it.
func orderBy(clauses []search.Sort, args []any) (order string, _ []any) {
	for _, clause := range clauses {
		var field string
		field, args = filter.PostgresPath(clause.Path, "d.fields", args)
		direction := "ASC"
		if clause.Descending {
			direction = "DESC"
		}
		order += fmt.Sprintf(`array_position(ARRAY['number', 'string', 'boolean'], jsonb_typeof(%[1]s)),
			CASE WHEN jsonb_typeof(%[1]s) IN ('number', 'boolean') THEN %[1]s END %[2]s,
			CASE WHEN jsonb_typeof(%[1]s) = 'string' THEN %[1]s #>> '{}' END COLLATE "C" %[2]s, `, field, direction)
	}
	return order, args
}
