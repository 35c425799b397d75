package postgresql

import (
	"context"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/drivers/client/pgpool"
	"github.com/hyperdapr/dapr/pkg/drivers/state/sqlstate"
)

// CheckValue implements driver.ValueChecker. A longer key may fit after compression, but only a write would tell.
func (s *store) CheckValue(key string, _ []byte) error {
	if s.layout == &cockroachDB {
		return nil
	}
	return driver.KeyRule{MaxBytes: maxIndexed}.CheckKey(key)
}

// WriteRows implements driver.RowWriter.
func (s *store) WriteRows(ctx context.Context, rows []driver.Row) error {
	writes := make([]sqlstate.Write, len(rows))
	for i := range rows {
		writes[i] = sqlstate.Write{Key: rows[i].Key, Value: rows[i].Value, Binary: !rows[i].JSON, TTL: rows[i].TTL()}
		if rows[i].Value == nil { // the client would send NULL
			writes[i].Value = []byte{}
		}
	}
	if s.layout == &cockroachDB {
		return s.saveWithRandomETags(ctx, writes)
	}
	// The server refuses the whole COPY if one key exists, or if the table has row-level security.
	if err := s.copyRows(ctx, rows, writes); pgpool.Code(err) == "" {
		return err
	}
	return s.SaveAll(ctx, writes)
}

// saveWithRandomETags is for a table whose etags count the writes of a key. If they began at 1 again, a client's
// outdated etag from the source would match.
func (s *store) saveWithRandomETags(ctx context.Context, writes []sqlstate.Write) error {
	ctx, cancel := s.pool.Limit(ctx)
	defer cancel()
	random := *s.layout
	random.firstETag = "(500000000 + floor(random() * 500000000::float8)::int8)" // A column of 32 bits has room for a billion more.
	random.nextETag = random.firstETag
	slices.SortStableFunc(writes, func(a, b sqlstate.Write) int { return strings.Compare(a.Key, b.Key) })
	var p pipeline
	for len(writes) > 0 {
		n := max(plainSaves(writes), 1)
		p.add(noIndex, discard, random.upsertAll(s.table), s.arrays(writes[:n])...)
		writes = writes[n:]
	}
	return p.send(ctx, s.pool, wasRejected)
}

func (s *store) copyRows(ctx context.Context, rows []driver.Row, writes []sqlstate.Write) error {
	ctx, cancel := s.pool.Limit(ctx)
	defer cancel()
	columns := []string{"key", s.layout.expires, "value"}
	if s.layout.json {
		columns = append(columns, "isbinary")
	}
	source := pgx.CopyFromSlice(len(writes), func(i int) ([]any, error) {
		w := &writes[i]
		value := w.Value
		if s.layout.json && w.Binary {
			value = []byte(w.JSON())
		}
		expires := pgtype.Timestamptz{Time: rows[i].Expires, Valid: w.TTL != nil}
		return []any{w.Key, expires, value, w.Binary}[:len(columns)], nil
	})
	return s.pool.Use(ctx, func(conn *pgxpool.Conn) error {
		_, err := conn.CopyFrom(ctx, s.name, columns, source)
		return err
	})
}
