package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// keyBytes is the size of the column id: 255 characters have up to 1020 bytes in utf8mb4.
const keyBytes = 1020

// column says how the table's column id stores and compares keys.
type column struct {
	rule      driver.KeyRule
	bytes     int  // its size
	bytewise  bool // all different keys are different
	padded    bool // trailing spaces are ignored
	collation string
}

func (s *Store) readColumn(ctx context.Context) (c column, err error) {
	var characters int
	var collation sql.NullString
	err = s.db.QueryRowContext(ctx, `SELECT character_maximum_length, character_octet_length, collation_name FROM information_schema.columns
		WHERE table_schema = DATABASE() AND table_name = ? AND column_name = 'id'`, s.name).Scan(&characters, &c.bytes, &collation)
	if err != nil {
		return column{}, err
	}
	if !collation.Valid {
		return binaryColumn(c.bytes), nil
	}
	c.rule = driver.KeyRule{MaxCharacters: characters, UTF8: true}
	c.collation = collation.String
	// These are the names of the collations with NO PAD, in MySQL and in MariaDB.
	c.padded = !strings.Contains(collation.String, "_0900_") && !strings.Contains(collation.String, "_nopad_")
	c.bytewise = !c.padded && strings.HasSuffix(collation.String, "_bin")
	return c, nil
}

func binaryColumn(bytes int) column {
	return column{rule: driver.KeyRule{MaxBytes: bytes}, bytes: bytes, bytewise: true}
}

// distinguishKeys makes the server compare keys byte by byte. It changes only an empty
// table, because the change could take long or fail otherwise.
func (s *Store) distinguishKeys(ctx context.Context) (err error) {
	if s.id, err = s.readColumn(ctx); err != nil || s.id.bytewise {
		return err
	}
	var empty bool
	if err := s.db.QueryRowContext(ctx, "SELECT NOT EXISTS (SELECT 1 FROM "+s.table+")").Scan(&empty); err != nil {
		return err
	}
	if !empty {
		return errors.New("the sidecar changes the column only if the table is empty")
	}
	size := max(s.id.bytes, keyBytes)
	if _, err := s.db.ExecContext(ctx, fmt.Sprintf("ALTER TABLE %s MODIFY id VARBINARY(%d) NOT NULL", s.table, size)); err != nil {
		return err
	}
	s.id = binaryColumn(size)
	return nil
}

// CheckKey implements driver.KeyChecker. A server without strict mode would cut a long key, so that it becomes another one.
func (s *Store) CheckKey(key string) error { return s.id.rule.CheckKey(key) }

// FoldsKeys tells an import whether the table takes different keys for the same one. CheckWrite refuses trailing spaces.
func (s *Store) FoldsKeys() bool { return strings.HasSuffix(s.id.collation, "_ci") }

// FoldKey returns the same text for keys that differ only in case, or in accents if the table ignores those too. A
// collation can have further equivalences, such as that of ß and ss.
func (s *Store) FoldKey(key string) string {
	if !strings.Contains(s.id.collation, "_as_") {
		key = string(slices.DeleteFunc([]rune(norm.NFD.String(key)), unicode.IsMark))
	}
	return strings.ToLower(key)
}

// checkPadding returns an error if the table would take the key for another because of its trailing spaces.
// A key that is in the table with these spaces stays usable.
func (s *Store) checkPadding(ctx context.Context, key string) error {
	if !s.id.padded || !strings.HasSuffix(key, " ") {
		return nil
	}
	var stored string
	err := s.queryValue(ctx, &stored, "SELECT id FROM "+s.table+" WHERE id = ?", key)
	if err != nil && !errors.Is(err, sql.ErrNoRows) {
		return s.explain(err)
	}
	if stored != key {
		return driver.KeyErrorf("a key must not end with a space, unless you change the column id of table %s to VARBINARY(%d)", s.name, keyBytes)
	}
	return nil
}

// explain returns the rule for keys if err is about a character that the column lacks.
func (s *Store) explain(err error) error {
	if s.id.rule.UTF8 && is(err, mixedCollations, mixedCollationsOf3, mixedCollationsOfAll, incorrectString, impossibleConversion) {
		return driver.KeyErrorf("a key must have only characters of the character set of table %s, unless you change its column id to VARBINARY(%d)", s.name, keyBytes)
	}
	return err
}
