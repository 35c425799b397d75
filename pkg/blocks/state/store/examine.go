package store

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
)

// This file finds out how stored rows are encrypted, for the census and for re-encryption.

// RowForm says how a row is stored.
type RowForm int

// The forms of rows.
const (
	FormExempt     RowForm = iota // it is empty, or of a kind that is never encrypted
	FormClear                     // it could be encrypted, and is not
	FormEncrypted                 // one of the store's keys decrypts it
	FormKeyMissing                // it names a key that the store lacks
	FormUnreadable                // it is damaged, or needs a key that it does not name
	FormAmbiguous                 // it is clear text, or the beginning of an encrypted value
	FormOtherStore                // another component of the app can read it
	FormMarked                    // it is the metadata of an instance, with SealMark
	FormUnmarked                  // it is the metadata of an instance, without SealMark
)

// ExaminedRow is a row with its form.
type ExaminedRow struct {
	AppRow
	Form RowForm
	// KeyID is set for FormEncrypted and FormKeyMissing.
	KeyID KeyID
	// Plain is the value that readers are meant to see.
	Plain []byte
}

// ExamineRows returns the forms of rows of a store with a cipher.
func ExamineRows(ctx context.Context, stores Set, s *Store, rows []AppRow) ([]ExaminedRow, error) {
	examined := make([]ExaminedRow, len(rows))
	var undecrypted []*ExaminedRow
	for i, row := range rows {
		e := &examined[i]
		e.AppRow = row
		switch {
		case len(row.Value) == 0:
		case row.ActorType != "":
			s.Sealer.examine(e)
		default:
			s.Cipher.examine(e)
			if e.Form != FormEncrypted {
				undecrypted = append(undecrypted, e)
			}
		}
	}
	for _, name := range stores.Names() {
		if name == s.Name || len(undecrypted) == 0 {
			continue
		}
		if err := findInOtherStore(ctx, stores, s, name, undecrypted); err != nil {
			return nil, fmt.Errorf("cannot tell whether the value %.100q belongs to the state store %s: %w", undecrypted[0].Name, name, err)
		}
	}
	return examined, nil
}

// findInOtherStore gives FormOtherStore to the values of s that another store can read. For example, an app can have one
// component with a key for its actors, and one without a key for its values, on the same table.
func findInOtherStore(ctx context.Context, stores Set, s *Store, name string, rows []*ExaminedRow) error {
	other, release, err := stores.Acquire(name)
	if err != nil {
		return err
	}
	defer release()
	if other.Prefix != s.Prefix || reflect.TypeOf(other.Driver) != reflect.TypeOf(s.Driver) {
		return nil
	}
	keys := make([]driver.Row, len(rows))
	for i, row := range rows {
		keys[i] = row.Row
	}
	found, err := other.ReadRaw(ctx, keys)
	for i, twin := range found {
		if twin == nil || !SameVersion(twin, &keys[i]) {
			continue
		}
		readable := rows[i].Form != FormUnreadable
		if other.Cipher != nil {
			_, failure := other.Decrypt(twin.Value)
			readable = failure == nil
		}
		if readable {
			rows[i].Form = FormOtherStore
		}
	}
	return err
}

// SameVersion reports whether two rows have the same ETag and value.
func SameVersion(a, b *driver.Row) bool { return a.ETag == b.ETag && bytes.Equal(a.Value, b.Value) }

// examine sets the form of a row of an actor.
func (s *Sealer) examine(row *ExaminedRow) {
	if IsInstanceRow(row.ActorType, row.Name) {
		row.Form = FormUnmarked
		row.Plain = bytes.TrimSuffix(row.Value, []byte(SealMark))
		if len(row.Plain) < len(row.Value) {
			row.Form = FormMarked
		}
		return
	}
	id, encrypted := EnvelopeKeyOf(row.Value)
	plain, err := OpenEnvelope(s.Keys, row.Key, row.Value)
	row.KeyID = id
	row.Plain = plain
	switch {
	case encrypted && !slices.ContainsFunc(s.Keys, func(k EnvelopeKey) bool { return k.ID == id }):
		row.Form = FormKeyMissing
	case err != nil:
		row.Form = FormUnreadable
	case encrypted:
		row.Form = FormEncrypted
	case hasPayload(row.ActorType, row.Name):
		row.Form = FormClear
	}
}

// examine sets the form of a value of the app.
func (c *Cipher) examine(row *ExaminedRow) {
	plain, key, err := c.Decrypt(row.Value)
	if err != nil {
		row.Form = GuessForm(row.Value)
		row.Plain = row.Value
		return
	}
	row.Form = FormEncrypted
	row.KeyID = key.forActors.ID
	row.Plain = plain
}

// minEncrypted is the length of a nonce and a tag in base64, with which the shortest encrypted value begins.
const minEncrypted = 40

// GuessForm tells clear text from a value that no key decrypts. Dapr's format has no header, so only the shape shows
// that. A doubt counts against clear text, because the app would read ciphertext if a value were encrypted twice.
func GuessForm(stored []byte) RowForm {
	if json.Valid(stored) {
		// RedisJSON returns an encrypted value as a string, with a second layer of base64.
		text := bytes.Trim(stored, `"`)
		inner, _ := base64.StdEncoding.AppendDecode(nil, text)
		if stored[0] == '"' && (looksEncrypted(text, 0) || looksEncrypted(inner, 0)) {
			return FormUnreadable
		}
		return FormClear
	}
	const damagedBytes = 2
	switch {
	case looksEncrypted(stored, damagedBytes):
		return FormUnreadable
	case len(stored) >= minEncrypted && countNotBase64(stored[:minEncrypted]) == 0:
		return FormAmbiguous
	}
	return FormClear
}

// looksEncrypted reports whether a value has enough base64 before a separator, with at most so many other bytes in it.
func looksEncrypted(value []byte, tolerated int) bool {
	encoded, _, found := bytes.Cut(value, []byte(Separator))
	return found && len(encoded) >= minEncrypted-tolerated && countNotBase64(encoded) <= tolerated
}

func countNotBase64(text []byte) (n int) {
	for _, c := range text {
		alphanumeric := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9'
		if !alphanumeric && c != '+' && c != '/' && c != '=' {
			n++
		}
	}
	return n
}
