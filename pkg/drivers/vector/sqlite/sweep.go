package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval/filter"
	"github.com/hyperdapr/dapr/pkg/drivers/client/sqlitefile"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/exact"
)

// DeleteCollection deletes the collection's row and a first page of its records, and leaves the others to sweep. No
// sidecar of any version can reach them, because a collection's ID is never used again.
func (s *store) DeleteCollection(ctx context.Context, name string) error {
	defer s.sweeper.Wake()
	err := s.within(ctx, s.file.Update, name, func(tx *sql.Tx, c *collection) error {
		if _, err := tx.ExecContext(ctx, "DELETE FROM vector_collections WHERE id = ?", c.id); err != nil {
			return err
		}
		return purge(ctx, tx, c.id)
	})
	if err == nil {
		s.replicas.trim(name, 0)
	}
	return err
}

// sweep deletes one page of the rows that belong to no collection.
func (s *store) sweep(ctx context.Context) (more bool, err error) {
	var orphans []int64
	err = s.file.Read(ctx, func(tx *sql.Tx) (err error) {
		// It jumps through the index from one collection to the next. purge deletes a collection's writes last, and a
		// collection that ever had a record has at least one.
		orphans, err = column[int64](ctx, tx, `WITH RECURSIVE used (id) AS (
			SELECT min(collection) FROM vector_writes UNION ALL
			SELECT (SELECT min(collection) FROM vector_writes WHERE collection > used.id) FROM used WHERE id IS NOT NULL
		) SELECT id FROM used WHERE id IS NOT NULL AND id NOT IN (SELECT id FROM vector_collections) LIMIT 1`)
		return err
	})
	if errors.Is(err, sqlitefile.ErrNoFile) {
		return false, nil
	}
	if err != nil || len(orphans) == 0 {
		return false, err
	}
	return true, s.file.Update(ctx, func(tx *sql.Tx) error {
		var restored bool // from a backup, since the read
		if err := tx.QueryRowContext(ctx, "SELECT count(*) FROM vector_collections WHERE id = ?", orphans[0]).Scan(&restored); err != nil || restored {
			return err
		}
		return purge(ctx, tx, orphans[0])
	})
}

// purge deletes one page of the rows of a deleted collection. It begins with the newest, which are nearest to the end
// of the file, so that shrinking has the least to move.
func purge(ctx context.Context, tx *sql.Tx, id int64) error {
	p := exact.PageForDelete()
	for _, table := range []struct{ name, size string }{{"vector_records", "bytes"}, {"vector_writes", "octet_length(deleted_ids)"}} {
		var doomed []int64
		err := each(ctx, tx, func(rows *sql.Rows) error {
			var row, size int64
			if err := rows.Scan(&row, &size); err != nil {
				return err
			}
			if !p.Add(size) {
				return errEnough
			}
			doomed = append(doomed, row)
			return nil
		}, fmt.Sprintf("SELECT rowid, %s FROM %s WHERE collection = ? ORDER BY revision DESC", table.size, table.name), id)
		if err == nil && len(doomed) > 0 {
			_, err = tx.ExecContext(ctx, "DELETE FROM "+table.name+" WHERE rowid IN (SELECT value FROM json_each(?))", filter.JSON(doomed)) //nolint:gosec // the name is a constant
		}
		if err != nil {
			return err
		}
	}
	return sqlitefile.Shrink(ctx, tx)
}
