package sqlite

import (
	"context"
	"database/sql"
	"encoding/base64"
	"fmt"
	"strings"
)

// Scan implements the building block's Scanner. The prefix must end with an ASCII character.
func (s *Store) Scan(ctx context.Context, prefix, suffix string, visit func(string, []byte)) error {
	// The index of the keys answers the conditions on them, so only the rows that match are read.
	//nolint:gosec // Init has checked the name of the table
	query := `SELECT key, value, is_binary FROM ` + s.table + ` WHERE key >= ? AND key < ? AND substr(key, -length(?3)) = ?3
		AND (expiration_time IS NULL OR expiration_time > CURRENT_TIMESTAMP)`
	last := len(prefix) - 1
	rows, err := s.GetDBAccess().GetConnection().QueryContext(ctx, query, prefix, prefix[:last]+string(rune(prefix[last]+1)), suffix)
	if err != nil {
		return err
	}
	defer rows.Close()
	var (
		key     string
		value   sql.RawBytes
		binary  bool
		decoded []byte
	)
	for rows.Next() {
		if err := rows.Scan(&key, &value, &binary); err != nil {
			return err
		}
		middle, whole := strings.CutSuffix(key[len(prefix):], suffix)
		switch {
		case !whole:
		case !binary:
			visit(middle, value)
		default:
			if decoded, err = base64.StdEncoding.AppendDecode(decoded[:0], value); err != nil {
				return fmt.Errorf("the value of %s: %w", key, err)
			}
			visit(middle, decoded)
		}
	}
	return rows.Err()
}
