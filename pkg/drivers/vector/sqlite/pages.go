package sqlite

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/exact"
)

// List returns the records in the order of their IDs. The cursor is the last ID.
func (s *store) List(ctx context.Context, name, cursor string, limit int) (records []vector.Record, next string, err error) {
	err = s.within(ctx, s.file.Read, name, func(tx *sql.Tx, c *collection) error {
		records, next = nil, ""
		p := exact.PageForList(limit)
		return each(ctx, tx, func(rows *sql.Rows) error {
			r, _, err := scanRecord(rows, c.Dimensions)
			if err != nil {
				return err
			}
			if !p.Add(exact.Size(r)) {
				next = records[len(records)-1].ID
				return errEnough
			}
			records = append(records, r)
			return nil
		}, selectRecords+" AND id > ?2 ORDER BY id", c.id, cursor)
	})
	return records, next, err
}

// A position is a record's place in the order of the writes, which roughly follows the file's pages.
type position struct{ revision, row int64 }

// DeleteMatching examines one page of the records. It locks the file only if some of them match.
func (s *store) DeleteMatching(ctx context.Context, name string, f *filter.Expr, w retrieval.Write) (written vector.Written, err error) {
	var after position
	if _, err := fmt.Sscan(w.Resume, &after.revision, &after.row); err != nil && w.Resume != "" {
		return written, retrieval.ErrCursor
	}
	var ids []string
	var examined collection
	err = s.within(ctx, s.file.Read, name, func(tx *sql.Tx, c *collection) (err error) {
		examined = *c
		ids, written.Resume, err = matching(ctx, tx, c, f, after)
		return err
	})
	written.More = written.Resume != ""
	if err != nil || len(ids) == 0 {
		return written, err
	}
	return written, s.write(ctx, name, func(tx *sql.Tx, c *collection) ([]string, error) {
		if c.id != examined.id {
			return nil, vector.NoCollection(name) // it did not exist for a moment
		}
		return remove(ctx, tx, c, ids, examined.revision) // a record that was replaced since may not match
	})
}

// matching returns the IDs that pass a filter on the page after a position, and the cursor of the next page.
func matching(ctx context.Context, tx *sql.Tx, c *collection, f *filter.Expr, after position) (ids []string, next string, err error) {
	p, last := exact.PageForDelete(), after
	err = each(ctx, tx, func(rows *sql.Rows) error {
		var at position
		var id string
		var size int64
		var text sql.RawBytes
		if err := rows.Scan(&at.revision, &at.row, &id, &size, &text); err != nil {
			return err
		}
		if !p.Add(size) {
			return errEnough
		}
		var metadata map[string]any
		if text != nil {
			if err := json.Unmarshal(text, &metadata); err != nil {
				return damaged(id, err)
			}
		}
		if f.Match(metadata) {
			ids = append(ids, id)
		}
		last = at
		return nil
	}, `SELECT revision, rowid, id, bytes, metadata FROM vector_records INDEXED BY vector_records_by_revision
		WHERE collection = ?1 AND revision >= ?2 AND (revision > ?2 OR rowid > ?3) ORDER BY revision, rowid`, c.id, after.revision, after.row)
	return ids, p.Next(fmt.Sprint(last.revision, last.row)), err
}
