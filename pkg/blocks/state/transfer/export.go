package transfer

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// An export keeps the hash tags and the journals of Redis Cluster, because sidecars read both in every store.

// export responds with the app's rows that do not belong to the store itself. snapshot is nil unless the export is live.
func (t *transfer) export(w http.ResponseWriter, r *http.Request, s *store.Store, snapshot driver.Snapshot) error {
	ctx, exported := r.Context(), r.URL.Query()[stateapi.ExportedParameter]
	stream := stateapi.StreamWriter{To: w}
	e := exporter{transfer: t, store: s, snapshot: snapshot, add: stream.Add}
	for _, name := range t.stores.Names() {
		other, release, err := t.stores.Acquire(name)
		if err != nil {
			return err
		}
		defer release()
		if mayShareValues(s, other) {
			e.neighbors = append(e.neighbors, neighbor{
				Store: other, exported: len(exported) == 0 || slices.Contains(exported, name),
				sameTable: sync.OnceValues(func() (bool, error) { return seesWrites(ctx, other, s) }),
			})
		}
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	_ = stream.End(e.run(ctx)) // It fails only if the client has gone.
	return nil
}

type exporter struct {
	transfer  *transfer
	store     *store.Store
	snapshot  driver.Snapshot
	neighbors []neighbor
	add       func(*stateapi.Row) error
	counts    stateapi.RowCounts
	// checked has the findings of the import's checks.
	checked stateapi.RowsResult
}

func (e *exporter) run(ctx context.Context) (_ stateapi.RowCounts, err error) {
	scan := e.store.NewScan()
	if e.snapshot == nil {
		err = scan.Rows(ctx, e.page)
	} else {
		err = scan.SnapshotRows(ctx, e.snapshot, e.page)
	}
	e.counts.SkippedActorRows = scan.SkippedActorRows
	e.counts.OtherNamespaceRows = scan.OtherNamespaceRows
	e.counts.Refused, e.counts.Refusals = e.checked.Refused, e.checked.Refusals
	return e.counts, err
}

func (e *exporter) page(rows []store.AppRow) error {
	for i := range rows {
		export := e.actorRow
		if rows[i].ActorType == "" {
			export = e.value
		}
		if err := export(&rows[i]); err != nil {
			return err
		}
	}
	return nil
}

// portable returns the row in the form of an export, with its stored value.
func portable(r *store.AppRow) *stateapi.Row {
	row := &stateapi.Row{Key: r.Name, Value: r.Value, JSON: r.JSON, Expires: r.Expires}
	if r.ActorType == "" {
		row.Partition = r.Partition
	} else {
		row.Actor = r.ActorType + store.Separator + r.ActorID
	}
	return row
}

func (e *exporter) value(stored *store.AppRow) error {
	if owned, err := e.owns(stored.Value); !owned {
		return err
	}
	row, plain := portable(stored), stored.Value
	if c := e.store.Cipher; c != nil && len(row.Value) > 0 {
		switch decrypted, _, err := c.Decrypt(row.Value); {
		case err == nil:
			plain = decrypted
		case store.GuessForm(row.Value) == store.FormUnreadable:
			// Such a value can also be clear text, which must not get into the export.
			return fmt.Errorf("cannot export the %s of state store %s: %w: add its key to %s, or delete the value", row, e.store.Name, err, store.OldKeys)
		default:
			row.Value = c.Encrypt(plain)
		}
		row.Encrypted = true
		row.JSON = false
	}
	if store.IsMarker(store.Item{Key: row.Key, Data: plain}) {
		if string(plain) == store.MarkerRefused { // It only stops a late transaction in the source.
			return nil
		}
		e.counts.PendingOutbox++
		if e.snapshot != nil { // The running app publishes the events, so nothing would ever delete a restored marker.
			return nil
		}
	}
	e.counts.Values++
	return e.add(row)
}

func (e *exporter) actorRow(stored *store.AppRow) error {
	row, sealer := portable(stored), e.store.Sealer
	_, encrypted := store.EnvelopeKeyOf(row.Value)
	switch {
	case stored.Name == store.OwnerRow && namesJournal(row.Value):
		// The actor's next activation finishes the committed transaction.
	case stored.BelongsToStore():
		return nil
	case store.IsInstanceRow(stored.ActorType, stored.Name):
		e.counts.Instances++
		// Without the signature, the triggers of an SQL target mark the instance's entry as stale.
		row.Value = sealer.Marked(bytes.TrimPrefix(row.Value, []byte(instanceindex.Signature)))
		row.JSON = false
	case !encrypted && sealer.Encrypts(stored):
		plain, err := store.OpenEnvelope(nil, stored.Key, row.Value)
		if err != nil {
			return fmt.Errorf("cannot export the %s of state store %s: %w", row, e.store.Name, err)
		}
		row.Value = sealer.Keys[0].Seal(stored.Key, plain)
		row.JSON = false
	}
	// A refused row is exported too, because its encryption key may still be found.
	e.transfer.acceptedRows(e.store, stateapi.CheckRows, []stateapi.Row{*row}, &e.checked)
	e.counts.ActorRows++
	return e.add(row)
}

func namesJournal(owner []byte) bool {
	var fields struct {
		Journal string `json:"journal"`
	}
	return json.Unmarshal(owner, &fields) == nil && fields.Journal != ""
}
