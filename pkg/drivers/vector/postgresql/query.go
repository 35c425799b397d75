package postgresql

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/drivers/client/pgpool"
)

// metrics has pgvector's names, and the score for the distance that the operator returns.
var metrics = map[vector.Metric]struct{ operator, operatorClass, score string }{
	vector.Cosine:     {"<=>", "vector_cosine_ops", "1 - distance"},
	vector.DotProduct: {"<#>", "vector_ip_ops", "0 - distance"},
	vector.Euclidean:  {"<->", "vector_l2_ops", "distance"},
}

// tune lasts until the end of its batch, so it also works behind a pooler. With an iterative scan, the index goes on
// until enough records have passed the filter.
const tune = `SELECT set_config('hnsw.iterative_scan', 'relaxed_order', true), set_config('hnsw.ef_search', $1, true)`

// A lookup is a resolved query with the place for its matches.
type lookup struct {
	vector.Query
	result   *vector.Result
	useIndex bool
}

// maxRecent limits the collections that a store remembers.
const maxRecent = 10_000

// errReplaced says that the collection is no longer as the query has assumed.
var errReplaced = errors.New("the collection was replaced during the query")

// Query needs one round trip if the collection is still as the last query has found it.
func (s *store) Query(ctx context.Context, name string, queries []vector.Query) ([]vector.Result, error) {
	s.mu.Lock()
	c, known := s.recent[name]
	s.mu.Unlock()
	if known {
		results, err := pgpool.Read(ctx, s.pool, func() ([]vector.Result, error) { return s.query(ctx, c, queries) })
		if !errors.Is(err, errReplaced) && pgpool.Code(err) != undefinedTable {
			return results, err
		}
	}
	results, err := read(ctx, s, name, func(c collection) ([]vector.Result, error) {
		s.remember(c)
		return s.query(ctx, c, queries)
	})
	if errors.Is(err, errReplaced) { // so it did not exist for a moment
		return nil, vector.NoCollection(name)
	}
	return results, err
}

func (s *store) remember(c collection) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.recent) == maxRecent {
		clear(s.recent)
	}
	s.recent[c.name] = c
}

func (s *store) query(ctx context.Context, c collection, queries []vector.Query) ([]vector.Result, error) {
	sources, err := s.sources(ctx, c, queries)
	if err != nil {
		return nil, err
	}
	results := make([]vector.Result, len(queries))
	var lookups []lookup
	for i, given := range queries {
		q, err := c.Resolve(given, func(id string) []float32 { return sources[id] })
		results[i] = vector.Result{Metric: q.Metric, Err: err}
		if err == nil {
			lookups = append(lookups, lookup{q, &results[i], c.indexed && q.Metric == c.Metric})
		}
	}
	if err := s.run(ctx, c, lookups); err != nil {
		return nil, err
	}
	// A scan of the index gives up after hnsw.max_scan_tuples, so it can miss the few records that pass a filter.
	var incomplete []lookup
	for _, l := range lookups {
		if l.useIndex && len(l.result.Matches) < l.TopK {
			incomplete = append(incomplete, lookup{l.Query, l.result, false})
		}
	}
	if len(incomplete) == 0 {
		return results, nil
	}
	return results, s.run(ctx, c, incomplete)
}

// sources returns the values of the records that queries name.
func (s *store) sources(ctx context.Context, c collection, queries []vector.Query) (map[string][]float32, error) {
	values := make(map[string][]float32)
	var ids []string
	for _, q := range queries {
		if q.ByID != "" {
			ids = append(ids, q.ByID)
		}
	}
	if len(ids) == 0 {
		return values, nil
	}
	records, err := s.get(ctx, c, ids, columns(true, false))
	for _, r := range records {
		values[r.ID] = r.Values
	}
	return values, err
}

// run sends the lookups in one batch, which first checks the collection. That its table exists is not enough, because a
// restored database uses the numbers again.
func (s *store) run(ctx context.Context, c collection, lookups []lookup) error {
	var batch pgx.Batch
	var size vector.ResponseSize
	batch.Queue(s.selectCollection(), c.name).QueryRow(func(row pgx.Row) error {
		current, err := s.scanCollection(row, c.name)
		if err == nil && current != c {
			return errReplaced
		}
		return err
	})
	batch.Queue(tune, strconv.Itoa(s.settings.EfSearch))
	for _, l := range lookups {
		statement, args := l.statement(c)
		batch.Queue(statement, args...).Query(func(rows pgx.Rows) (err error) {
			l.result.Matches, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (m vector.Match, err error) {
				m.Record, err = scanRecord(row, &size, &m.Score)
				return m, err
			})
			return err
		})
	}
	return s.pool.Send(ctx, &batch)
}

// statement has a form for which PostgreSQL can keep a good plan: the limit is no parameter, and a subquery converts the
// vector only once.
func (l lookup) statement(c collection) (string, []any) {
	condition, args := filter.Postgres(l.Filter, "metadata", []any{l.Values})
	if l.Metric == vector.Cosine && c.Metric != vector.Cosine {
		condition += fmt.Sprintf(" AND vector_norm(embedding) >= %g", vector.MinCosineNorm)
	}
	metric := metrics[l.Metric]
	distance, order := "(embedding "+metric.operator+" (SELECT $1::real[]::vector))", "distance"
	if !l.useIndex {
		distance += " + 0" // the index has no such expression
		order += ", id"
	}
	return fmt.Sprintf("SELECT %s, %s FROM (SELECT *, %s AS distance FROM %s WHERE %s ORDER BY %s LIMIT %d) closest",
		columns(l.WithValues, l.WithPayload), metric.score, distance, c.table, condition, order, l.TopK), args
}
