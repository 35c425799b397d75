package sqlite

import (
	"context"
	"database/sql"
	"encoding/base64"
	"fmt"
	"strings"
	"unicode/utf8"
)

// endsWith returns the condition for keys with a suffix. A query uses a partial index only if it has the same text.
func endsWith(suffix string) string {
	return fmt.Sprintf("substr(key, -%d) = '%s'", utf8.RuneCountInString(suffix), strings.ReplaceAll(suffix, "'", "''"))
}

// Index implements the building block's Indexer. The index has the values too, so that Scan does not read the table.
func (s *Store) Index(ctx context.Context, _, suffix string) error {
	if err := acquire(ctx, s.writer); err != nil {
		return err
	}
	defer func() { <-s.writer }()
	_, err := s.db.ExecContext(ctx, fmt.Sprintf(
		`CREATE INDEX IF NOT EXISTS %[1]s_scan_%[2]x ON %[1]s (key, expiration_time, is_binary, value) WHERE %[3]s`, s.table, suffix, endsWith(suffix)))
	return s.guard.Explain(err)
}

// Scan implements the building block's Scanner. The prefix must end with an ASCII character.
func (s *Store) Scan(ctx context.Context, prefix, suffix string, visit func(string, []byte)) error {
	// Init has checked the name of the table, and endsWith quotes the suffix.
	query := `SELECT key, value, is_binary FROM ` + s.table + ` WHERE key >= ? AND key < ? AND ` + endsWith(suffix) + ` AND ` + unexpired //nolint:gosec // the driver has checked the table, and endsWith quotes the suffix
	last := len(prefix) - 1
	rows, err := s.db.QueryContext(ctx, query, prefix, prefix[:last]+string(rune(prefix[last]+1)))
	if err != nil {
		return s.guard.Explain(err)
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
