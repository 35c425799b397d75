package postgresql

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/exact"
)

// Upsert and delete lock their rows in the order of the IDs, so that two writes cannot deadlock.

func (s *store) Upsert(ctx context.Context, name string, records []vector.Record, _ retrieval.Write) (vector.Written, error) {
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

func (s *store) Delete(ctx context.Context, name string, ids []string, _ retrieval.Write) (vector.Written, error) {
	return with(ctx, s, name, func(c collection) (vector.Written, error) {
		return vector.Written{}, s.delete(ctx, c, "id = ANY ($1)", ids)
	})
}

// DeleteMatching examines one page of the records.
func (s *store) DeleteMatching(ctx context.Context, name string, f *filter.Expr, w retrieval.Write) (vector.Written, error) {
	return with(ctx, s, name, func(c collection) (vector.Written, error) {
		p := exact.PageForDelete()
		last, err := s.endOfPage(ctx, c, w.Resume, p)
		if err != nil {
			return vector.Written{}, err
		}
		condition, args := filter.Postgres(f, "metadata", []any{w.Resume, last})
		err = s.delete(ctx, c, "id > $1 AND id <= $2 AND "+condition, args...)
		return vector.Written{More: p.Full, Resume: p.Next(last)}, err
	})
}

func (s *store) delete(ctx context.Context, c collection, condition string, args ...any) error {
	_, err := s.pool.Exec(ctx, "DELETE FROM "+c.table+" WHERE id = ANY (ARRAY(SELECT id FROM "+c.table+" WHERE "+condition+" ORDER BY id FOR UPDATE))", args...)
	return err
}

// endOfPage fills p with the records whose IDs follow after, and returns the last ID. It reads only their sizes, and
// that of metadata is after compression.
func (s *store) endOfPage(ctx context.Context, c collection, after string, p *exact.Page) (last string, err error) {
	rows, err := s.pool.Query(ctx, fmt.Sprintf(`SELECT id, coalesce(pg_column_size(metadata), 0) + coalesce(octet_length(payload), 0)
		FROM %s WHERE id > $1 ORDER BY id LIMIT %d`, c.table, p.Limit+1), after)
	if err != nil {
		return "", err
	}
	var id string
	var bytes int64
	_, err = pgx.ForEachRow(rows, []any{&id, &bytes}, func() error {
		if p.Add(bytes + int64(len(id)+4*c.Dimensions)) {
			last = id
		}
		return nil
	})
	return last, err
}

// List returns the records in the order of their IDs. The cursor is the last ID.
func (s *store) List(ctx context.Context, name, cursor string, limit int) (records []vector.Record, next string, err error) {
	if !filter.IsText(cursor) {
		return nil, "", retrieval.ErrCursor
	}
	next, err = read(ctx, s, name, func(c collection) (string, error) {
		stored := exact.PageForList(limit) // it keeps the server from sending much more than fits
		end, err := s.endOfPage(ctx, c, cursor, stored)
		if err != nil {
			return "", err
		}
		rows, err := s.pool.Query(ctx, fmt.Sprintf("SELECT %s FROM %s WHERE id > $1 AND id <= $2 ORDER BY id LIMIT %d", columns(true, true), c.table, limit+1), cursor, end)
		if err != nil {
			return "", err
		}
		defer rows.Close()
		for received := exact.PageForList(limit); rows.Next(); {
			var size vector.ResponseSize
			r, err := scanRecord(rows, &size)
			if err != nil {
				return "", err
			}
			if !received.Add(int64(size)) {
				return records[len(records)-1].ID, nil
			}
			records = append(records, r)
		}
		return stored.Next(end), rows.Err()
	})
	return records, next, err
}

func (s *store) Get(ctx context.Context, name string, ids []string, withValues bool) ([]vector.Record, error) {
	return read(ctx, s, name, func(c collection) ([]vector.Record, error) { return s.get(ctx, c, ids, columns(withValues, true)) })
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
