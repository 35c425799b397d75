package state

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/statetransfer"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/workflow/instanceindex"
	"github.com/hyperdapr/dapr/pkg/runtime/state/internal/envelope"
)

// An export keeps the hash tags and the journals of Redis Cluster, because sidecars read both in every store.

// exportRows calls add for each row of the app that does not belong to the store itself.
func (b *Block) exportRows(ctx context.Context, s *store, add func(*statetransfer.Row) error) (statetransfer.RowCounts, error) {
	e := exporter{store: s, add: add}
	scan := b.newScan(s)
	err := scan.rows(ctx, func(rows []appRow) error {
		for i := range rows {
			export := e.actorRow
			if rows[i].actorType == "" {
				export = e.value
			}
			if err := export(&rows[i]); err != nil {
				return err
			}
		}
		return nil
	})
	e.counts.SkippedActorRows = scan.skippedActorRows
	e.counts.OtherNamespaceRows = scan.otherNamespaceRows
	return e.counts, err
}

type exporter struct {
	store  *store
	add    func(*statetransfer.Row) error
	counts statetransfer.RowCounts
}

// portable returns the row in the form of an export, with its stored value.
func (r *appRow) portable() *statetransfer.Row {
	row := &statetransfer.Row{Key: r.name, Value: r.Value, JSON: r.JSON, Expires: r.Expires}
	if r.actorType == "" {
		row.Partition = r.Partition
	} else {
		row.Actor = r.actorType + separator + r.actorID
	}
	return row
}

func (e *exporter) value(stored *appRow) error {
	row, plain := stored.portable(), stored.Value
	if c := e.store.cipher; c != nil && len(row.Value) > 0 {
		switch decrypted, _, err := c.decrypt(row.Value); {
		case err == nil:
			plain = decrypted
		case guessForm(row.Value) == formUnreadable:
			// Such a value can also be clear text, which must not get into the export.
			return fmt.Errorf("cannot export the %s of state store %s: %w: add its key to %s, or delete the value", row, e.store.name, err, oldKeys)
		default:
			row.Value = c.encrypt(plain)
		}
		row.Encrypted = true
		row.JSON = false
	}
	if isMarker(Item{Key: row.Key, Data: plain}) {
		if string(plain) == refused { // It only stops a late transaction in the source.
			return nil
		}
		e.counts.PendingOutbox++
	}
	e.counts.Values++
	return e.add(row)
}

func (e *exporter) actorRow(stored *appRow) error {
	row, sealer := stored.portable(), e.store.sealer
	_, encrypted := envelope.KeyOf(row.Value)
	switch {
	case stored.name == ownerRow && namesJournal(row.Value):
		// The actor's next activation finishes the committed transaction.
	case stored.belongsToStore():
		return nil
	case isInstanceRow(stored.actorType, stored.name):
		e.counts.Instances++
		// Without the signature, the triggers of an SQL target mark the instance's entry as stale.
		row.Value = sealer.marked(bytes.TrimPrefix(row.Value, []byte(instanceindex.Signature)))
		row.JSON = false
	case !encrypted && sealer.encrypts(stored):
		plain, err := envelope.Open(nil, stored.Key, row.Value)
		if err != nil {
			return fmt.Errorf("cannot export the %s of state store %s: %w", row, e.store.name, err)
		}
		row.Value = sealer.keys[0].Seal(stored.Key, plain)
		row.JSON = false
	}
	e.counts.ActorRows++
	return e.add(row)
}

// belongsToStore reports whether an actor's row describes the store, or the sidecars that use it.
func (r *appRow) belongsToStore() bool {
	return r.actorType == reservedactor.StoreType || isOwnerRow(r.name)
}

func namesJournal(owner []byte) bool {
	var fields struct {
		Journal string `json:"journal"`
	}
	return json.Unmarshal(owner, &fields) == nil && fields.Journal != ""
}

// encrypts reports whether the store's setting applies to an actor's row.
func (s *sealer) encrypts(row *appRow) bool {
	return s.on && len(row.Value) > 0 && hasPayload(row.actorType, row.name)
}

// marked adds sealMark to the metadata of an instance if the store seals its other rows.
func (s *sealer) marked(metadata []byte) []byte {
	if !s.on || bytes.HasSuffix(metadata, []byte(sealMark)) {
		return metadata
	}
	return slices.Concat(metadata, []byte(sealMark))
}
