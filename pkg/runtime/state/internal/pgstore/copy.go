package pgstore

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/driversupport/pgpool"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/rawrow"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/sqlstate"
	"github.com/hyperdapr/dapr/pkg/runtime/state/keyrule"
)

// CheckValue implements rawrow.ValueChecker. A longer key may fit after compression, but only a write would tell.
func (s *store) CheckValue(key string, _ []byte) error {
	if s.layout == &cockroachDB {
		return nil
	}
	return keyrule.Rule{MaxBytes: maxIndexed}.CheckKey(key)
}

// WriteRows implements rawrow.Writer.
func (s *store) WriteRows(ctx context.Context, rows []rawrow.Row) error {
	writes := make([]sqlstate.Write, len(rows))
	for i := range rows {
		writes[i] = sqlstate.Write{Key: rows[i].Key, Value: rows[i].Value, Binary: !rows[i].JSON, TTL: rows[i].TTL()}
		if rows[i].Value == nil { // the client would send NULL
			writes[i].Value = []byte{}
		}
	}
	if s.layout != &cockroachDB {
		// The server refuses the whole COPY if one key exists, or if the table has row-level security.
		if err := s.copyRows(ctx, rows, writes); pgpool.Code(err) == "" {
			return err
		}
	}
	return s.SaveAll(ctx, writes)
}

func (s *store) copyRows(ctx context.Context, rows []rawrow.Row, writes []sqlstate.Write) error {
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
