package state

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/envelope"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/rawrow"
)

// This file finds out how stored rows are encrypted, for the census and for re-encryption.

// rowForm says how a row is stored.
type rowForm int

const (
	formExempt     rowForm = iota // it is empty, or of a kind that is never encrypted
	formClear                     // it could be encrypted, and is not
	formEncrypted                 // one of the store's keys decrypts it
	formKeyMissing                // it names a key that the store lacks
	formUnreadable                // it is damaged, or needs a key that it does not name
	formAmbiguous                 // it is clear text, or the beginning of an encrypted value
	formOtherStore                // another component of the app can read it
	formMarked                    // it is the metadata of an instance, with sealMark
	formUnmarked                  // it is the metadata of an instance, without sealMark
)

// examinedRow is a row with its form.
type examinedRow struct {
	appRow
	form rowForm
	// keyID is set for formEncrypted and formKeyMissing.
	keyID envelope.KeyID
	// plain is the value that readers are meant to see.
	plain []byte
}

var errReloaded = errors.New("the component was reloaded meanwhile")

// whileCurrent calls use unless the store has been closed or replaced. A long scan holds its store only for such
// calls, so that it does not hold up a reload.
func (b *Block) whileCurrent(s *store, use func() error) error {
	open, err := b.open(s.name)
	if err != nil {
		return err
	}
	defer open.Release()
	if open.Component != s {
		return errReloaded
	}
	return use()
}

// examineRows returns the forms of rows of a store with a cipher.
func (b *Block) examineRows(ctx context.Context, s *store, rows []appRow) ([]examinedRow, error) {
	examined := make([]examinedRow, len(rows))
	var undecrypted []*examinedRow
	for i, row := range rows {
		e := &examined[i]
		e.appRow = row
		switch {
		case len(row.Value) == 0:
		case row.actorType != "":
			s.sealer.examine(e)
		default:
			s.cipher.examine(e)
			if e.form != formEncrypted {
				undecrypted = append(undecrypted, e)
			}
		}
	}
	for _, name := range b.stores.Names() {
		if name == s.name || len(undecrypted) == 0 {
			continue
		}
		if err := b.findInOtherStore(ctx, s, name, undecrypted); err != nil {
			return nil, fmt.Errorf("cannot tell whether the value %.100q belongs to the state store %s: %w", undecrypted[0].name, name, err)
		}
	}
	return examined, nil
}

// findInOtherStore gives formOtherStore to the values of s that another store can read. For example, an app can have one
// component with a key for its actors, and one without a key for its values, on the same table.
func (b *Block) findInOtherStore(ctx context.Context, s *store, name string, rows []*examinedRow) error {
	open, err := b.open(name)
	if err != nil {
		return err
	}
	defer open.Release()
	other := open.Component
	if other.prefix != s.prefix || reflect.TypeOf(other.driver) != reflect.TypeOf(s.driver) {
		return nil
	}
	keys := make([]rawrow.Row, len(rows))
	for i, row := range rows {
		keys[i] = row.Row
	}
	found, err := other.readRaw(ctx, keys)
	for i, twin := range found {
		if twin == nil || !sameVersion(twin, &keys[i]) {
			continue
		}
		readable := rows[i].form != formUnreadable
		if other.cipher != nil {
			_, failure := other.decrypt(twin.Value)
			readable = failure == nil
		}
		if readable {
			rows[i].form = formOtherStore
		}
	}
	return err
}

func sameVersion(a, b *rawrow.Row) bool { return a.ETag == b.ETag && bytes.Equal(a.Value, b.Value) }

// examine sets the form of a row of an actor.
func (s *sealer) examine(row *examinedRow) {
	if isInstanceRow(row.actorType, row.name) {
		row.form = formUnmarked
		row.plain = bytes.TrimSuffix(row.Value, []byte(sealMark))
		if len(row.plain) < len(row.Value) {
			row.form = formMarked
		}
		return
	}
	id, encrypted := envelope.KeyOf(row.Value)
	plain, err := envelope.Open(s.keys, row.Key, row.Value)
	row.keyID = id
	row.plain = plain
	switch {
	case encrypted && !slices.ContainsFunc(s.keys, func(k envelope.Key) bool { return k.ID == id }):
		row.form = formKeyMissing
	case err != nil:
		row.form = formUnreadable
	case encrypted:
		row.form = formEncrypted
	case hasPayload(row.actorType, row.name):
		row.form = formClear
	}
}

// examine sets the form of a value of the app.
func (c *cipher) examine(row *examinedRow) {
	plain, key, err := c.decrypt(row.Value)
	if err != nil {
		row.form = guessForm(row.Value)
		row.plain = row.Value
		return
	}
	row.form = formEncrypted
	row.keyID = key.forActors.ID
	row.plain = plain
}

// minEncrypted is the length of a nonce and a tag in base64, with which the shortest encrypted value begins.
const minEncrypted = 40

// guessForm tells clear text from a value that no key decrypts. Dapr's format has no header, so only the shape shows
// that. A doubt counts against clear text, because the app would read ciphertext if a value were encrypted twice.
func guessForm(stored []byte) rowForm {
	if json.Valid(stored) {
		// RedisJSON returns an encrypted value as a string, with a second layer of base64.
		text := bytes.Trim(stored, `"`)
		inner, _ := base64.StdEncoding.AppendDecode(nil, text)
		if stored[0] == '"' && (looksEncrypted(text, 0) || looksEncrypted(inner, 0)) {
			return formUnreadable
		}
		return formClear
	}
	const damagedBytes = 2
	switch {
	case looksEncrypted(stored, damagedBytes):
		return formUnreadable
	case len(stored) >= minEncrypted && countNotBase64(stored[:minEncrypted]) == 0:
		return formAmbiguous
	}
	return formClear
}

// looksEncrypted reports whether a value has enough base64 before a separator, with at most so many other bytes in it.
func looksEncrypted(value []byte, tolerated int) bool {
	encoded, _, found := bytes.Cut(value, []byte(separator))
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
