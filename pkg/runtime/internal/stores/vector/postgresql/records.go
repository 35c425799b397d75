package postgresql

import (
	"context"
	"encoding/json"

	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/storeapi"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/vector"
)

// Upsert and Delete lock their rows in the order of the IDs, so that two writes cannot deadlock.

func (s *store) Upsert(ctx context.Context, name string, records []vector.Record, _ storeapi.Write) (vector.Written, error) {
	return with(ctx, s, name, func(c collection) (vector.Written, error) {
		valid, failed := c.Accept(records)
		var ids, embeddings []string
		var metadata []*string
		var payloads [][]byte
		for _, r := range valid {
			ids = append(ids, r.ID)
			embeddings = append(embeddings, *asJSON(r.Values)) // that is also pgvector's text form
			metadata = append(metadata, asJSON(r.Metadata))
			payloads = append(payloads, r.Payload)
		}
		_, err := s.pool.Exec(ctx, "INSERT INTO "+c.table+` SELECT id, embedding::vector, metadata::jsonb, payload
			FROM unnest($1::text[], $2::text[], $3::text[], $4::bytea[]) AS given (id, embedding, metadata, payload) ORDER BY id COLLATE "C"
			ON CONFLICT (id) DO UPDATE SET embedding = excluded.embedding, metadata = excluded.metadata, payload = excluded.payload`,
			ids, embeddings, metadata, payloads)
		return vector.Written{Failed: failed}, err
	})
}

// asJSON returns nil for nil.
func asJSON[T []float32 | map[string]any](value T) *string {
	if value == nil {
		return nil
	}
	text, _ := json.Marshal(value) // the block and the shape admit only what JSON can express
	return new(string(text))
}

func (s *store) Delete(ctx context.Context, name string, ids []string, _ storeapi.Write) (vector.Written, error) {
	return with(ctx, s, name, func(c collection) (vector.Written, error) {
		_, err := s.pool.Exec(ctx, "DELETE FROM "+c.table+" WHERE id IN (SELECT id FROM "+c.table+" WHERE id = ANY ($1) ORDER BY id FOR UPDATE)", ids)
		return vector.Written{}, err
	})
}

func (s *store) Get(ctx context.Context, name string, ids []string, withValues bool) ([]vector.Record, error) {
	return with(ctx, s, name, func(c collection) ([]vector.Record, error) { return s.get(ctx, c, ids, columns(withValues, true)) })
}

func (s *store) get(ctx context.Context, c collection, ids []string, columns string) ([]vector.Record, error) {
	rows, err := s.pool.Query(ctx, "SELECT "+columns+" FROM "+c.table+" WHERE id = ANY ($1)", ids)
	if err != nil {
		return nil, err
	}
	var size vector.ResponseSize
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (vector.Record, error) { return scanRecord(row, &size) })
}

// columns returns those that scanRecord reads.
func columns(withValues, withPayload bool) string {
	values, payload := "NULL::real[]", "NULL::bytea"
	if withValues {
		values = "embedding::real[]"
	}
	if withPayload {
		payload = "payload"
	}
	return "id, metadata::text, " + values + ", " + payload
}

// scanRecord reads a record, and the columns after it into more.
func scanRecord(row pgx.CollectableRow, size *vector.ResponseSize, more ...any) (r vector.Record, err error) {
	var metadata []byte
	if err := row.Scan(append([]any{&r.ID, &metadata, &r.Values, &r.Payload}, more...)...); err != nil {
		return r, err
	}
	if metadata != nil {
		if err := json.Unmarshal(metadata, &r.Metadata); err != nil {
			return r, err
		}
	}
	return r, size.Add(len(metadata) + 4*len(r.Values) + len(r.Payload))
}
