package pgstore

import (
	"context"
	"strings"

	"github.com/dapr/components-contrib/state"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/stateexpiry"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/sqlstate"
)

// rows returns the values that meet a condition. Clauses such as ORDER BY may follow that.
func (s *store) rows(ctx context.Context, condition string, args ...any) ([]sqlstate.Row, error) {
	ctx, cancel := s.pool.Limit(ctx)
	defer cancel()
	rows, err := s.pool.Query(ctx, s.sql.selectRows+" AND "+condition, args...)
	if err != nil {
		return nil, err
	}
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (r sqlstate.Row, err error) {
		err = row.Scan(&r.Key, &r.Value, &r.InBase64, &r.ETag, &r.Expires)
		return r, err
	})
}

// Get implements state.Store.
func (s *store) Get(ctx context.Context, r *state.GetRequest) (*state.GetResponse, error) {
	rows, err := s.rows(ctx, "key = $1", r.Key)
	if err != nil {
		return nil, err
	}
	return sqlstate.GetResponse(rows)
}

// BulkGet implements state.BulkStore.
func (s *store) BulkGet(ctx context.Context, r []state.GetRequest, _ state.BulkGetOpts) ([]state.BulkGetResponse, error) {
	args := []any{sqlstate.Keys(r)}
	// A prepared statement would keep the plan for a nearly empty table, a full scan, while an import fills that table.
	ofCommand := len(r) > 0 && r[0].Metadata[stateexpiry.AskKey] != ""
	if ofCommand && s.pool.CachesStatements() {
		args = []any{pgx.QueryExecModeDescribeExec, args[0]}
	}
	rows, err := s.rows(ctx, "key = ANY($1::text[])", args...)
	if err != nil {
		return nil, err
	}
	if s.layout.json {
		return sqlstate.TypedResponses(r, rows), nil
	}
	return sqlstate.BulkGetResponses(r, rows), nil
}

// KeysLike implements state.KeysLiker.
func (s *store) KeysLike(ctx context.Context, r *state.KeysLikeRequest) (*state.KeysLikeResponse, error) {
	ctx, cancel := s.pool.Limit(ctx)
	defer cancel()
	return sqlstate.KeysLike(r, func(after, limit int64) ([]sqlstate.ListedKey, error) {
		rows, err := s.pool.Query(ctx, s.sql.selectKeys+" AND key LIKE $1 AND row_id > $2 ORDER BY row_id LIMIT $3", r.Pattern, after, limit)
		if err != nil {
			return nil, err
		}
		return pgx.CollectRows(rows, pgx.RowToStructByPos[sqlstate.ListedKey])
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
