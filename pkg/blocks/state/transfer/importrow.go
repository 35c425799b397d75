package transfer

import (
	"bytes"
	"errors"
	"strings"
	"time"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// This file translates one row of an export for the target, and compares it with what the target has.

// expiryTolerance is how much the expiry of equal rows may differ. Most drivers send a time to live, to which the
// database adds its own clock when the write arrives.
const expiryTolerance = 30 * time.Second

var (
	errNoRow      = errors.New("no export has such a row: export the state again")
	errMissingKey = errors.New("it is encrypted with a key that the store lacks: give the component the source's key, as its " + store.PrimaryKey + " or in " + store.OldKeys)
)

// importedRow is a row of an export as the target stores it.
type importedRow struct {
	store.AppRow
	source *stateapi.Row
	// plain is the value as the app reads it.
	plain []byte
}

// translate returns the row for a store. Its error says why the store cannot hold the row.
func translate(s *store.Store, source *stateapi.Row) (row importedRow, err error) {
	row = importedRow{source: source, plain: source.Value}
	row.Name = source.Key
	row.Row = driver.Row{Partition: source.Partition, Value: source.Value, JSON: source.JSON, Expires: source.Expires}
	if source.Actor == "" {
		err = translateValue(s, &row)
	} else {
		err = translateActorRow(s, &row)
	}
	if err != nil {
		return row, err
	}
	if !row.Expires.IsZero() && !s.Can.Has(contrib.FeatureTTL) {
		return row, errors.New("it expires, and the store has no time to live: use another store, or save the value without ttlInSeconds")
	}
	if s.Can.KeyRule != nil {
		err = s.Can.KeyRule.CheckKey(row.Key)
	}
	if checker := s.Can.ValueChecker; checker != nil && err == nil {
		err = checker.CheckValue(row.Key, row.Value)
	}
	if err != nil {
		return row, errUnfit(err)
	}
	return row, nil
}

func translateValue(s *store.Store, row *importedRow) error {
	row.Key = s.Prefix + row.Name
	switch {
	case strings.Contains(row.Name, store.Separator), row.Name == store.DatabaseKey:
		return errNoRow
	case row.Key == "":
		return errors.New("an empty key needs a prefix: set another keyPrefix than none")
	case s.Cipher == nil && row.source.Encrypted:
		return errMissingKey
	case s.Cipher == nil:
		return nil
	}
	// The value is also tried if it is not marked as encrypted, because the source's component may have lacked the key.
	switch plain, _, err := s.Cipher.Decrypt(row.Value); {
	case err == nil:
		row.plain = plain
	case row.source.Encrypted:
		return errMissingKey
	default:
		row.Value = s.Cipher.Encrypt(row.Value)
	}
	row.JSON = false
	return nil
}

func translateActorRow(s *store.Store, row *importedRow) (err error) {
	switch {
	case !s.FitsActors():
		return errors.New("actors and workflows need transactions with ETags: use a store that has them, such as SQLite, Redis or PostgreSQL")
	case !s.ForActors:
		return errors.New(`the store is not that of actors: add the metadata actorStateStore with the value "true"`)
	}
	if err := placeActorRow(s, row); err != nil {
		return err
	}
	sourceKey := s.AppID + store.Separator + row.source.Actor + store.Separator + row.source.Key
	_, encrypted := store.EnvelopeKeyOf(row.Value)
	if encrypted && s.Cipher == nil {
		return errMissingKey
	}
	if row.plain, err = plainValue(s, &row.AppRow, sourceKey, row.Value); err != nil {
		return err
	}
	// An envelope is bound to the whole key of its row.
	renamed := encrypted && row.Key != sourceKey
	exposed := !encrypted && s.Sealer.Encrypts(&row.AppRow)
	switch {
	case store.IsInstanceRow(row.ActorType, row.Name):
		row.Value = s.Sealer.Marked(row.Value)
	case renamed, exposed:
		row.Value = s.Sealer.Keys[0].Seal(row.Key, row.plain)
		row.JSON = false
	}
	return nil
}

// placeActorRow sets the key of an actor's row. A reserved type gets the target's namespace, also within a hash tag.
func placeActorRow(s *store.Store, row *importedRow) error {
	sourceType, id, ok := strings.Cut(row.source.Actor, store.Separator)
	if !ok || sourceType == "" || sourceType == reservedactor.StoreType {
		return errNoRow
	}
	row.ActorType, row.ActorID = sourceType, id
	if reservedactor.Is(sourceType) {
		kind := sourceType[strings.LastIndexByte(sourceType, '.')+1:]
		if !strings.HasSuffix(sourceType, "."+s.AppID+"."+kind) {
			return errors.New("it belongs to the workflows of another app: import it with that app's ID")
		}
		row.ActorType = reservedactor.Type(s.ActorNamespace(), s.AppID, kind)
		tag := "{" + s.AppID + store.Separator
		row.Name = strings.Replace(row.Name, tag+sourceType+store.Separator, tag+row.ActorType+store.Separator, 1)
	}
	row.Partition = s.AppID + store.Separator + row.ActorType + store.Separator + id
	row.Key = row.Partition + store.Separator + row.Name
	return nil
}

// plainValue returns what the app reads if a row has a stored value under a whole key.
func plainValue(s *store.Store, row *store.AppRow, key string, stored []byte) ([]byte, error) {
	switch {
	case row.ActorType == "":
		return s.Decrypt(stored)
	case store.IsInstanceRow(row.ActorType, row.Name):
		return bytes.TrimSuffix(bytes.TrimPrefix(stored, []byte(instanceindex.Signature)), []byte(store.SealMark)), nil
	}
	return store.OpenEnvelope(s.Sealer.Keys, key, stored)
}

// matches reports whether a stored row has the value and the expiry of an imported one, and whether with other bytes.
func matches(s *store.Store, row *importedRow, stored *driver.Row) (equal, reformatted bool) {
	plain, err := plainValue(s, &row.AppRow, row.Key, stored.Value)
	switch {
	case err != nil, row.Expires.Sub(stored.Expires).Abs() > expiryTolerance:
		return false, false
	case bytes.Equal(plain, row.plain):
		return true, false
	case !row.JSON:
		return false, false
	}
	want, wantValid := jsonDigest(row.plain)
	got, gotValid := jsonDigest(plain)
	equal = wantValid && gotValid && want == got
	return equal, equal
}
