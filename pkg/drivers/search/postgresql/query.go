package postgresql

import (
	"context"
	"fmt"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/drivers/search/sqlsearch"
)

const (
	// withSlots has the documents in the slots $2. Each LIMIT keeps the planner from reading a whole table.
	withSlots = `(SELECT d.*, (position - 1)::float8 AS score FROM unnest($2::bigint[]) WITH ORDINALITY wanted (slot, position),
		LATERAL (SELECT id FROM {slots} WHERE index_n = $1 AND slot = wanted.slot LIMIT 1) s,
		LATERAL (SELECT * FROM {documents} WHERE index_n = $1 AND id = s.id LIMIT 1) d)`
	// withWords ranks the documents that match one of the legacy terms $2. ts_rank does not know how rare a word is, so
	// each rank is weighted as in BM25, by the share of the matching documents that have the word.
	withWords = `(WITH ranks AS (
			SELECT id, word, ts_rank(tokens, term, 1) AS rank, count(*) OVER (PARTITION BY word) AS frequency
			FROM unnest($2::text[]::tsquery[]) WITH ORDINALITY terms (term, word) JOIN {documents} ON tokens @@ term WHERE index_n = $1
		), scores AS (
			SELECT id, sum(rank * ln(((SELECT count(DISTINCT id) FROM ranks) + 1) / (frequency + 0.5)::float8) ORDER BY word) AS score FROM ranks GROUP BY id
		) SELECT * FROM scores JOIN {documents} USING (id))`
	withWordsUnranked = "(SELECT * FROM {documents} WHERE tokens @@ ANY ($2::text[]::tsquery[]))"
	all               = "(SELECT *, 0::float8 AS score FROM {documents})"
)

func (t tables) Select(ctx context.Context, s sqlsearch.Selection, do sqlsearch.Each) error {
	from, args := t.clauses(s, withWords)
	order, args := orderBy(s.Sort, args)
	switch {
	case s.Words != nil:
		order += "score DESC, "
	case s.Slots != nil:
		order += "score, "
	}
	args = append(args, s.Limit, s.Offset)
	return t.each(ctx, do, fmt.Sprintf("SELECT id, content, metadata, score %s ORDER BY %s id LIMIT $%d OFFSET $%d", from, order, len(args)-1, len(args)), args...)
}

func (t tables) Examine(ctx context.Context, s sqlsearch.Selection, cursor string, do sqlsearch.Each) error {
	from, args := t.clauses(sqlsearch.Selection{Slots: s.Slots}, "")
	if s.Slots == nil {
		args = append(args, cursor)
		from += " AND id > $2 ORDER BY id"
	}
	condition, args := filter.Postgres(s.Filter, "d.fields", args)
	return t.each(ctx, do, fmt.Sprintf("SELECT id, id, %s %s LIMIT %d", condition, from, s.Limit), args...)
}

func (t tables) Count(ctx context.Context, s sqlsearch.Selection) (count int, err error) {
	from, args := t.clauses(s, withWordsUnranked)
	query := fmt.Sprintf("SELECT count(*) FROM (SELECT %s LIMIT nullif(%d, 0)) counted", from, s.Limit)
	err = t.tx.QueryRow(ctx, t.names.Replace(query), args...).Scan(&count)
	return count, err
}

// clauses returns the clauses FROM and WHERE of a selection, in which d is the document.
func (t tables) clauses(s sqlsearch.Selection, ifWords string) (from string, args []any) {
	source, args := all, []any{t.n}
	switch {
	case s.Slots != nil:
		source, args = withSlots, append(args, s.Slots)
	case s.Words != nil:
		terms := make([]string, len(s.Words))
		for i, word := range s.Words {
			terms[i] = strings.Join(sqlsearch.LegacyTerms(word, s.Fields, "'", ":*"), " | ")
		}
		source, args = ifWords, append(args, terms)
	}
	condition, args := filter.Postgres(s.Filter, "d.fields", args)
	return "FROM " + source + " d WHERE index_n = $1 AND " + condition, args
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
