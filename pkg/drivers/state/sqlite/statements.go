package sqlite

import (
	"context"
	"fmt"
)

// The prepared statements.
const (
	selectRow = iota
	upsertRow
	insertRow // unless the key has a value
	updateRow // if it has the etag
	deleteRow
	deleteVersion // if it has the etag
	saveEntry     // of the index of instances, which prepares it and the next
	dropEntry
	statements
)

const unexpired = `(expiration_time IS NULL OR expiration_time > CURRENT_TIMESTAMP)`

// prepare compiles the statements, which costs more than to run them. Those that save have the parameters value,
// is_binary, etag, a modifier for DATETIME or NULL, and key.
func (s *Store) prepare(ctx context.Context) (err error) {
	// The driver has checked the name of the table.
	upsert := `INSERT INTO ` + s.table + ` (value, is_binary, etag, expiration_time, key, update_time)
		VALUES (?, ?, ?, DATETIME('now', ?), ?, CURRENT_TIMESTAMP)
		ON CONFLICT (key) DO UPDATE SET value = excluded.value, is_binary = excluded.is_binary, etag = excluded.etag,
			expiration_time = excluded.expiration_time, update_time = excluded.update_time`
	for i, text := range [saveEntry]string{
		selectRow: `SELECT value, is_binary, etag, expiration_time FROM ` + s.table + ` WHERE key = ? AND ` + unexpired,
		upsertRow: upsert,
		insertRow: upsert + ` WHERE NOT ` + unexpired,
		updateRow: `UPDATE ` + s.table + ` SET value = ?, is_binary = ?, etag = ?, expiration_time = DATETIME('now', ?), update_time = CURRENT_TIMESTAMP
			WHERE key = ? AND etag = ? AND ` + unexpired,
		deleteRow:     `DELETE FROM ` + s.table + ` WHERE key = ?`,
		deleteVersion: `DELETE FROM ` + s.table + ` WHERE key = ? AND etag = ?`,
	} {
		if s.statements[i], err = s.db.PrepareContext(ctx, text); err != nil { //nolint:sqlclosecheck // they end with the database
			return fmt.Errorf("cannot use the table %s: give each store in a file its own tableName and metadataTableName: %w", s.table, err)
		}
	}
	return nil
}
