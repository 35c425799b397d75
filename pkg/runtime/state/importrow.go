package state

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"time"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/statetransfer"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/workflow/instanceindex"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/envelope"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/jsondigest"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/rawrow"
)

// This file translates one row of an export for the target, and compares it with what the target has.

// expiryTolerance is how much the expiry of equal rows may differ. Most drivers send a time to live, to which the
// database adds its own clock when the write arrives.
const expiryTolerance = 30 * time.Second

var (
	errNoRow      = errors.New("no export has such a row: export the state again")
	errMissingKey = errors.New("it is encrypted with a key that the store lacks: give the component the source's key, as its " + primaryKey + " or in " + oldKeys)
)

// importedRow is a row of an export as the target stores it.
type importedRow struct {
	appRow
	source *statetransfer.Row
	// plain is the value as the app reads it.
	plain []byte
}

// translate returns the row for a store. Its error says why the store cannot hold the row.
func (b *Block) translate(s *store, source *statetransfer.Row) (row importedRow, err error) {
	row = importedRow{source: source, plain: source.Value}
	row.name = source.Key
	row.Row = rawrow.Row{Partition: source.Partition, Value: source.Value, JSON: source.JSON, Expires: source.Expires}
	if source.Actor == "" {
		err = s.translateValue(&row)
	} else {
		err = b.translateActorRow(s, &row)
	}
	if err != nil {
		return row, err
	}
	if !row.Expires.IsZero() && !slices.Contains(s.features, contrib.FeatureTTL) {
		return row, errors.New("it expires, and the store has no time to live: use another store, or save the value without ttlInSeconds")
	}
	if s.keyRule != nil {
		err = s.keyRule.CheckKey(row.Key)
	}
	if checker, ok := s.driver.(rawrow.ValueChecker); ok && err == nil {
		err = checker.CheckValue(row.Key, row.Value)
	}
	if err != nil {
		return row, errUnfit(err)
	}
	return row, nil
}

func (s *store) translateValue(row *importedRow) error {
	row.Key = s.prefix + row.name
	switch {
	case strings.Contains(row.name, separator), row.name == databaseKey:
		return errNoRow
	case row.Key == "":
		return errors.New("an empty key needs a prefix: set another keyPrefix than none")
	case s.cipher == nil && row.source.Encrypted:
		return errMissingKey
	case s.cipher == nil:
		return nil
	}
	// The value is also tried if it is not marked as encrypted, because the source's component may have lacked the key.
	switch plain, _, err := s.cipher.decrypt(row.Value); {
	case err == nil:
		row.plain = plain
	case row.source.Encrypted:
		return errMissingKey
	default:
		row.Value = s.cipher.encrypt(row.Value)
	}
	row.JSON = false
	return nil
}

func (b *Block) translateActorRow(s *store, row *importedRow) (err error) {
	switch {
	case !s.fitsActors():
		return errors.New("actors and workflows need transactions with ETags: use a store that has them, such as SQLite, Redis or PostgreSQL")
	case !s.forActors:
		return errors.New(`the store is not that of actors: add the metadata actorStateStore with the value "true"`)
	}
	if err := b.placeActorRow(row); err != nil {
		return err
	}
	sourceKey := b.appID + separator + row.source.Actor + separator + row.source.Key
	_, encrypted := envelope.KeyOf(row.Value)
	if encrypted && s.cipher == nil {
		return errMissingKey
	}
	if row.plain, err = s.plainValue(&row.appRow, sourceKey, row.Value); err != nil {
		return err
	}
	// An envelope is bound to the whole key of its row.
	renamed := encrypted && row.Key != sourceKey
	exposed := !encrypted && s.sealer.encrypts(&row.appRow)
	switch {
	case isInstanceRow(row.actorType, row.name):
		row.Value = s.sealer.marked(row.Value)
	case renamed, exposed:
		row.Value = s.sealer.keys[0].Seal(row.Key, row.plain)
		row.JSON = false
	}
	return nil
}

// placeActorRow sets the key of an actor's row. A reserved type gets the target's namespace, also within a hash tag.
func (b *Block) placeActorRow(row *importedRow) error {
	sourceType, id, ok := strings.Cut(row.source.Actor, separator)
	if !ok || sourceType == "" || sourceType == reservedactor.StoreType {
		return errNoRow
	}
	row.actorType, row.actorID = sourceType, id
	if reservedactor.Is(sourceType) {
		kind := sourceType[strings.LastIndexByte(sourceType, '.')+1:]
		if !strings.HasSuffix(sourceType, "."+b.appID+"."+kind) {
			return errors.New("it belongs to the workflows of another app: import it with that app's ID")
		}
		row.actorType = reservedactor.Type(b.actorNamespace(), b.appID, kind)
		tag := "{" + b.appID + separator
		row.name = strings.Replace(row.name, tag+sourceType+separator, tag+row.actorType+separator, 1)
	}
	row.Partition = b.appID + separator + row.actorType + separator + id
	row.Key = row.Partition + separator + row.name
	return nil
}

// plainValue returns what the app reads if a row has a stored value under a whole key.
func (s *store) plainValue(row *appRow, key string, stored []byte) ([]byte, error) {
	switch {
	case row.actorType == "":
		return s.decrypt(stored)
	case isInstanceRow(row.actorType, row.name):
		return bytes.TrimSuffix(bytes.TrimPrefix(stored, []byte(instanceindex.Signature)), []byte(sealMark)), nil
	}
	return envelope.Open(s.sealer.keys, key, stored)
}

// matches reports whether a stored row has the value and the expiry of an imported one, and whether with other bytes.
func (s *store) matches(row *importedRow, stored *rawrow.Row) (equal, reformatted bool) {
	plain, err := s.plainValue(&row.appRow, row.Key, stored.Value)
	switch {
	case err != nil, row.Expires.Sub(stored.Expires).Abs() > expiryTolerance:
		return false, false
	case bytes.Equal(plain, row.plain):
		return true, false
	case !row.JSON:
		return false, false
	}
	want, wantValid := jsondigest.Of(row.plain)
	got, gotValid := jsondigest.Of(plain)
	equal = wantValid && gotValid && want == got
	return equal, equal
}
