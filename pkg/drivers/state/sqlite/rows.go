package sqlite

import (
	"context"
	"database/sql"
	"encoding/base64"
	"fmt"

	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// ReadRows implements driver.RowReader.
func (s *Store) ReadRows(ctx context.Context, prefix, from string, maxRows, maxBytes int) ([]driver.Row, error) {
	return s.readRows(ctx, s.db, prefix, from, maxRows, maxBytes)
}

// session is the pool or a transaction.
type session interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

func (s *Store) readRows(ctx context.Context, db session, prefix, from string, maxRows, maxBytes int) (page []driver.Row, err error) {
	var end any = []byte{0} // SQLite sorts a blob after every text.
	if last := len(prefix) - 1; last >= 0 {
		end = prefix[:last] + string(rune(prefix[last]+1))
	}
	query := `SELECT key, value, is_binary, etag, expiration_time FROM ` + s.table + ` WHERE key >= ? AND key < ? AND ` + unexpired + ` ORDER BY key`
	rows, err := db.QueryContext(ctx, query, max(prefix, from), end)
	if err != nil {
		return nil, s.guard.Explain(err)
	}
	defer rows.Close()
	var (
		row     driver.Row
		binary  bool
		expires sql.NullTime
	)
	page = make([]driver.Row, 0, maxRows)
	for size := 0; len(page) < maxRows && size <= maxBytes && rows.Next(); size += len(row.Key) + len(row.Value) {
		if err := rows.Scan(&row.Key, &row.Value, &binary, &row.ETag, &expires); err != nil {
			return nil, err
		}
		if binary {
			if row.Value, err = base64.StdEncoding.AppendDecode([]byte{}, row.Value); err != nil {
				return nil, fmt.Errorf("the value of %.100q: %w", row.Key, err)
			}
		}
		row.JSON = !binary
		row.Expires = expires.Time
		page = append(page, row)
	}
	return page, s.guard.Explain(rows.Err())
}

// WriteRows implements driver.RowWriter. Unlike BulkSet, it does not reformat JSON.
func (s *Store) WriteRows(ctx context.Context, rows []driver.Row) error {
	operations := make([]operation, len(rows))
	for i := range rows {
		row := &rows[i]
		value := row.Value
		if !row.JSON {
			value = base64.StdEncoding.AppendEncode(nil, value)
		}
		var lifetime any
		if ttl := row.TTL(); ttl != nil {
			lifetime = fmt.Sprintf("+%d seconds", *ttl)
		}
		operations[i] = operation{upsertRow, []any{string(value), !row.JSON, uuid.NewString(), lifetime, row.Key}, len(value)}
	}
	return s.write(ctx, operations)
}
