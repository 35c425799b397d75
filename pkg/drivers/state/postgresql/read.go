package postgresql

import (
	"context"
	"strings"

	"github.com/dapr/components-contrib/state"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlstate"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

func scanRow(row pgx.CollectableRow) (r sqlstate.Row, err error) {
	err = row.Scan(&r.Key, &r.Value, &r.InBase64, &r.ETag, &r.Expires)
	return r, err
}

func collect[T any](ctx context.Context, s *store, scan pgx.RowToFunc[T], sql string, args ...any) ([]T, error) {
	rows, err := s.pool.Query(ctx, sql, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, scan)
}

// collectAlone returns the rows of a query that shares no round trip.
func collectAlone[T any](ctx context.Context, s *store, scan pgx.RowToFunc[T], sql string, args ...any) (all []T, err error) {
	err = s.Alone(ctx, func(ctx context.Context) error {
		all, err = collect(ctx, s, scan, sql, args...)
		return err
	})
	return all, err
}

// Read implements sqlstate.Server.
func (s server) Read(ctx context.Context, queries []sqlstate.Query, found func([]sqlstate.Row)) error {
	if len(queries) == 1 { // a pipeline takes more CPU time
		rows, err := collect(ctx, s.store, scanRow, queries[0].SQL, queries[0].Args...)
		if err == nil {
			found(rows)
		}
		return err
	}
	var p pipeline
	for i, q := range queries {
		p.add(i, func(results pgx.BatchResults) error {
			rows, err := results.Query()
			if err != nil {
				return err
			}
			collected, err := pgx.CollectRows(rows, scanRow)
			if err == nil {
				found(collected)
			}
			return err
		}, q.SQL, q.Args...)
	}
	return p.send(ctx, s.pool, func(error) bool { return true })
}

// Get implements state.Store.
func (s *store) Get(ctx context.Context, r *state.GetRequest) (*state.GetResponse, error) {
	rows, err := s.Lookup(ctx, sqlstate.Query{SQL: s.sql.selectRows + " AND key = $1", Args: []any{r.Key}}, r.Key)
	if err != nil {
		return nil, err
	}
	return sqlstate.GetResponse(rows)
}

// BulkGet implements state.BulkStore.
func (s *store) BulkGet(ctx context.Context, r []state.GetRequest, _ state.BulkGetOpts) ([]state.BulkGetResponse, error) {
	rows, err := s.bulkRows(ctx, r)
	if err != nil {
		return nil, err
	}
	if s.layout.json {
		return sqlstate.TypedResponses(r, rows), nil
	}
	return sqlstate.BulkGetResponses(r, rows), nil
}

func (s *store) bulkRows(ctx context.Context, r []state.GetRequest) ([]sqlstate.Row, error) {
	keys := sqlstate.Keys(r)
	query := s.sql.selectRows + " AND key = ANY($1::text[])"
	// A prepared statement would keep the plan for a nearly empty table, a full scan, while an import fills that table.
	// The unnamed statement is parsed and executed in one round trip, because a pooler can change the session after each.
	ofCommand := len(r) > 0 && r[0].Metadata[stateapi.AskExpiryKey] != ""
	if ofCommand && s.pool.CachesStatements() {
		return collectAlone(ctx, s, scanRow, query, pgx.QueryExecModeCacheDescribe, keys)
	}
	return s.Lookup(ctx, sqlstate.Query{SQL: query, Args: []any{keys}}, keys...)
}

// KeysLike implements state.KeysLiker.
func (s *store) KeysLike(ctx context.Context, r *state.KeysLikeRequest) (*state.KeysLikeResponse, error) {
	query := s.sql.selectKeys + " AND key LIKE $1 AND row_id > $2 ORDER BY row_id LIMIT $3"
	return sqlstate.KeysLike(r, func(after, limit int64) ([]sqlstate.ListedKey, error) {
		return collectAlone(ctx, s, pgx.RowToStructByPos[sqlstate.ListedKey], query, r.Pattern, after, limit)
	})
}

var likeEscaper = strings.NewReplacer(`\`, `\\`, `%`, `\%`, `_`, `\_`)

// Scan implements the building block's Scanner.
func (s *store) Scan(ctx context.Context, prefix, suffix string, visit func(string, []byte)) error {
	rows, err := s.pool.Query(ctx, s.sql.selectValues+" AND key LIKE $1", likeEscaper.Replace(prefix)+"%"+likeEscaper.Replace(suffix))
	if err != nil {
		return err
	}
	var row sqlstate.Row
	_, err = pgx.ForEachRow(rows, []any{&row.Key, (*pgtype.DriverBytes)(&row.Value), &row.InBase64}, func() error {
		data, err := row.Data()
		if err == nil {
			visit(row.Key[len(prefix):len(row.Key)-len(suffix)], data)
		}
		return err
	})
	return err
}
