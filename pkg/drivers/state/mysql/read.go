package mysql

import (
	"context"
	"database/sql"
	"time"

	"github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlstate"
)

// live is the condition for a value that has not expired.
const live = "(expiredate IS NULL OR expiredate > CURRENT_TIMESTAMP)"

// Get implements state.Store.
func (s *Store) Get(ctx context.Context, r *state.GetRequest) (*state.GetResponse, error) {
	rows, err := s.rows(ctx, []string{r.Key})
	if err != nil {
		return nil, err
	}
	return sqlstate.GetResponse(rows)
}

// BulkGet implements state.BulkStore.
func (s *Store) BulkGet(ctx context.Context, r []state.GetRequest, _ state.BulkGetOpts) ([]state.BulkGetResponse, error) {
	if len(r) == 0 {
		return nil, nil
	}
	var all []sqlstate.Row
	for _, keys := range driver.CutBatches(sqlstate.Keys(r), maxRows, s.maxBytes(), func(key *string) int { return len(*key) + rowOverhead }) {
		rows, err := s.rows(ctx, keys)
		if err != nil {
			return nil, err
		}
		all = append(all, rows...)
	}
	return sqlstate.TypedResponses(r, all), nil
}

func (s *Store) rows(ctx context.Context, keys []string) (rows []sqlstate.Row, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	args := make([]any, len(keys))
	for i, key := range keys {
		if err := s.checkPadding(ctx, key); err != nil {
			return nil, err
		}
		args[i] = key
	}
	query := "SELECT id, value, isbinary, eTag, UNIX_TIMESTAMP(expiredate) FROM " + s.table + " WHERE id IN (" + repeat("?", len(keys)) + ") AND " + live
	err = s.query(ctx, query, args, func(result *sql.Rows) error {
		var row sqlstate.Row
		var expires sql.NullFloat64
		err := result.Scan(&row.Key, &row.Value, &row.InBase64, &row.ETag, &expires)
		if expires.Valid {
			row.Expires = new(time.Unix(int64(expires.Float64), 0))
		}
		rows = append(rows, row)
		return err
	})
	return rows, s.explain(err)
}

// KeysLike implements state.KeysLiker.
func (s *Store) KeysLike(ctx context.Context, r *state.KeysLikeRequest) (*state.KeysLikeResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	// With NO_BACKSLASH_ESCAPES, the backslash is not the default, and is written in another way.
	query := "SELECT id, row_id FROM " + s.table + " WHERE id LIKE ? ESCAPE X'5C' AND row_id > ? AND " + live + " ORDER BY row_id LIMIT ?"
	return sqlstate.KeysLike(r, func(after, limit int64) (keys []sqlstate.ListedKey, err error) {
		err = s.query(ctx, query, []any{r.Pattern, after, limit}, func(result *sql.Rows) error {
			var key sqlstate.ListedKey
			err := result.Scan(&key.Key, &key.RowID)
			keys = append(keys, key)
			return err
		})
		return keys, err
	})
}

// session is the pool or a transaction.
type session interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

func eachRow(ctx context.Context, db session, query string, args []any, scan func(*sql.Rows) error) error {
	rows, err := db.QueryContext(ctx, query, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		if err := scan(rows); err != nil {
			return err
		}
	}
	return rows.Err()
}
