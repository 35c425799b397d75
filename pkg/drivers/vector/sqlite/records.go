package sqlite

import (
	"context"
	"database/sql"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/exact"
)

// keptRevisions is how many writes of a collection are remembered. A replica that is further behind loads everything.
const keptRevisions = 1000

const (
	// selectRecords has the columns of scanRecord.
	selectRecords = "SELECT id, metadata, embedding, payload, payload IS NOT NULL FROM vector_records WHERE collection = ?1"
	// listedIDs takes what filter.JSON returns.
	listedIDs = " AND id IN (SELECT value FROM json_each(?2))"
)

func (s *store) Upsert(ctx context.Context, name string, records []vector.Record, _ retrieval.Write) (written vector.Written, err error) {
	err = s.write(ctx, name, func(tx *sql.Tx, c *collection) ([]string, error) {
		var valid []vector.Record
		valid, written.Failed = c.Accept(records)
		ids := make([]string, len(valid))
		before := c.bytes
		for i, r := range valid {
			ids[i] = r.ID
			c.records++
			c.bytes += exact.Size(r)
		}
		if _, err := remove(ctx, tx, c, ids, c.revision); err != nil {
			return nil, err
		}
		if c.bytes > before {
			if err := s.checkMemory(ctx, tx, c.bytes-before); err != nil {
				return nil, err
			}
		}
		return nil, insert(ctx, tx, c, valid)
	})
	return written, err
}

func (s *store) Delete(ctx context.Context, name string, ids []string, _ retrieval.Write) (vector.Written, error) {
	return vector.Written{}, s.write(ctx, name, func(tx *sql.Tx, c *collection) ([]string, error) { return remove(ctx, tx, c, ids, c.revision) })
}

// write calls change with the collection in its next revision, and then stores the collection.
func (s *store) write(ctx context.Context, name string, change func(*sql.Tx, *collection) (deleted []string, err error)) error {
	var stored int64
	err := s.within(ctx, s.file.Update, name, func(tx *sql.Tx, c *collection) error {
		c.revision++
		deleted, err := change(tx, c)
		if err != nil {
			return err
		}
		_, err = tx.ExecContext(ctx, `INSERT INTO vector_writes VALUES (?1, ?2, ?3, ?4);
			DELETE FROM vector_writes WHERE collection = ?1 AND revision <= ?2 - ?5;
			UPDATE vector_collections SET stamp = random(), revision = ?2, records = ?6, bytes = ?7 WHERE id = ?1`,
			c.id, c.revision, c.stamp, filter.JSON(deleted), keptRevisions, c.records, c.bytes)
		stored = c.bytes
		return err
	})
	if err == nil {
		s.replicas.trim(name, stored)
	}
	return err
}

// checkMemory returns an error if the store, with that many more bytes, is over its limit.
func (s *store) checkMemory(ctx context.Context, tx *sql.Tx, growth int64) error {
	var stored int64
	if err := tx.QueryRowContext(ctx, "SELECT sum(bytes) FROM vector_collections").Scan(&stored); err != nil {
		return err
	}
	return s.limit.Check(stored + growth)
}

// remove deletes the records that exist and were written up to a revision, subtracts them from c, and returns their IDs.
func remove(ctx context.Context, tx *sql.Tx, c *collection, ids []string, revision int64) (deleted []string, err error) {
	err = each(ctx, tx, func(rows *sql.Rows) error {
		var id string
		var size int64
		err := rows.Scan(&id, &size)
		deleted = append(deleted, id)
		c.records--
		c.bytes -= size
		return err
	}, "DELETE FROM vector_records WHERE collection = ?1"+listedIDs+" AND +revision <= ?3 RETURNING id, bytes", c.id, filter.JSON(ids), revision) // the plus rules out the index of revisions
	return deleted, err
}

func insert(ctx context.Context, tx *sql.Tx, c *collection, records []vector.Record) error {
	statement, err := tx.PrepareContext(ctx, "INSERT INTO vector_records VALUES (?, ?, ?, ?, ?, ?, iif(?, ifnull(?, x''), NULL))")
	if err != nil {
		return err
	}
	defer func() { _ = statement.Close() }() // the transaction reports what has failed
	var embedding []byte
	for _, r := range records {
		if embedding, err = binary.Append(embedding[:0], binary.LittleEndian, r.Values); err != nil {
			return err
		}
		metadata := sql.NullString{String: filter.JSON(r.Metadata), Valid: r.Metadata != nil}
		if _, err := statement.ExecContext(ctx, c.id, r.ID, c.revision, exact.Size(r), metadata, embedding, r.Payload != nil, r.Payload); err != nil {
			return err
		}
	}
	return nil
}

func (s *store) Get(ctx context.Context, name string, ids []string, withValues bool) (found []vector.Record, err error) {
	err = s.within(ctx, s.file.Read, name, func(tx *sql.Tx, c *collection) error {
		found = nil
		var size vector.ResponseSize
		return each(ctx, tx, func(rows *sql.Rows) error {
			r, metadataBytes, err := scanRecord(rows, c.Dimensions)
			if err != nil {
				return err
			}
			if !withValues {
				r.Values = nil
			}
			found = append(found, r)
			return size.Add(metadataBytes + 4*len(r.Values) + len(r.Payload))
		}, selectRecords+listedIDs, c.id, filter.JSON(ids))
	})
	return found, err
}

func scanRecord(rows *sql.Rows, dimensions int) (r vector.Record, metadataBytes int, err error) {
	var metadata, embedding sql.RawBytes
	var hasPayload bool
	if err := rows.Scan(&r.ID, &metadata, &embedding, &r.Payload, &hasPayload); err != nil {
		return r, 0, err
	}
	if hasPayload && r.Payload == nil { // the library reads an empty blob as NULL
		r.Payload = []byte{}
	}
	r.Values, err = decode(embedding, dimensions)
	if err == nil && metadata != nil {
		err = json.Unmarshal(metadata, &r.Metadata)
	}
	if err != nil {
		return r, 0, damaged(r.ID, err)
	}
	return r, len(metadata), nil
}

func damaged(id string, err error) error {
	return fmt.Errorf("the stored record %q is damaged: write it again, or delete it: %w", id, err)
}

// decode is binary.Decode, which makes an indirect call for each value.
func decode(embedding []byte, dimensions int) ([]float32, error) {
	if len(embedding) != 4*dimensions {
		return nil, fmt.Errorf("its vector has %d bytes for %d dimensions", len(embedding), dimensions)
	}
	values := make([]float32, dimensions)
	for i := range values {
		values[i] = math.Float32frombits(binary.LittleEndian.Uint32(embedding[4*i : 4*i+4]))
	}
	return values, nil
}
