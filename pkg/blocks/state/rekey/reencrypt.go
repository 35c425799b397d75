package rekey

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// Re-encryption replaces each row in place, on the condition that it is unchanged. Readers see the same value
// afterwards, so it needs neither the fence of an actor nor an event in the outbox.
//
// The metadata of an instance must have store.SealMark whenever another of its rows is encrypted, also after an interruption.
// So the first scan adds marks and decrypts histories, and a second scan, if one is needed, encrypts clear histories
// and removes marks. A rotation changes no mark, and needs one scan.

const (
	// rewriteBatch limits the rows of one write, for which the app's own writes may have to wait.
	rewriteBatch = 250
	// rewriteAttempts limits the writes of a row that changes each time and still needs one, as the metadata of a busy
	// instance does until its mark is gone.
	rewriteAttempts = 20
)

// reencryption is one run for one store.
type reencryption struct {
	stateapi.ReencryptRequest
	service *Service
	store   *store.Store
	totals  stateapi.ReencryptTotals

	secondScan bool
	// postponed counts the rows for the second scan. blocked says that the first has left a row on which they depend.
	postponed int
	blocked   bool
}

// run calls afterBatch between its writes, and ends if that fails.
func (e *reencryption) run(ctx context.Context, afterBatch func() error) error {
	visit := func(rows []store.AppRow) error {
		for more := true; more; more = len(rows) > 0 { // An empty page has cost the database time too.
			batch := rows[:min(len(rows), rewriteBatch)]
			rows = rows[len(batch):]
			if err := e.service.whileCurrent(e.store, func() error { return e.rewrite(ctx, batch) }); err != nil {
				return err
			}
			if err := afterBatch(); err != nil {
				return err
			}
		}
		return nil
	}
	if err := e.store.ScanRows(ctx, visit); err != nil || e.postponed == 0 {
		return err
	}
	if e.blocked {
		e.totals.Leave(stateapi.LeftBlocked, stateapi.LeftRow{Rows: e.postponed})
		return nil
	}
	e.secondScan = true
	return e.store.ScanRows(ctx, visit)
}

// replacement is a row as it was read, with its new value.
type replacement struct {
	store.AppRow
	newValue []byte
}

// rewrite brings rows into the form that the store's settings ask for, or counts why it cannot.
func (e *reencryption) rewrite(ctx context.Context, rows []store.AppRow) error {
	if !e.secondScan {
		e.totals.Read += len(rows)
	}
	for attempt := 0; len(rows) > 0; attempt++ {
		examined, err := store.ExamineRows(ctx, e.service.stores, e.store, rows)
		if err != nil {
			return err
		}
		// A workflow locks its metadata before its other rows, so a batch with both could deadlock with it.
		var marks, values []replacement
		for i, row := range rows {
			switch value := e.newValue(&examined[i]); {
			case value == nil:
			case row.ETag == "" && !e.Force:
				e.leave(&row, stateapi.LeftNoETag, "")
			case attempt == rewriteAttempts:
				e.leave(&row, stateapi.LeftFailed, fmt.Sprintf("it has changed before each of %d attempts", attempt))
			case store.IsInstanceRow(row.ActorType, row.Name):
				marks = append(marks, replacement{row, value})
			default:
				values = append(values, replacement{row, value})
			}
		}
		rows = nil
		for _, batch := range [][]replacement{marks, values} {
			changed, err := e.replace(ctx, batch)
			if err != nil {
				return err
			}
			rows = append(rows, changed...)
		}
	}
	return nil
}

// newValue returns what the current scan writes to a row, or nil.
func (e *reencryption) newValue(row *store.ExaminedRow) []byte {
	isValue := row.ActorType == ""
	on := e.Actors == stateapi.ActorsOn
	off := e.Actors == stateapi.ActorsOff

	clearHistory := row.Form == store.FormClear && reservedactor.IsKind(row.ActorType, reservedactor.Workflow)
	forSecondScan := on && clearHistory || off && row.Form == store.FormMarked
	if forSecondScan != e.secondScan {
		if forSecondScan {
			e.postponed++
		}
		return nil
	}

	switch row.Form {
	case store.FormUnmarked:
		if on {
			return slices.Concat(row.Plain, []byte(store.SealMark))
		}
	case store.FormMarked:
		if off {
			return row.Plain
		}
	case store.FormClear:
		if isValue || on {
			return e.encrypt(row)
		}
	case store.FormEncrypted:
		if !isValue && off {
			return inClear(row.Plain)
		}
		if row.KeyID != e.store.Sealer.Keys[0].ID {
			return e.encrypt(row)
		}
	case store.FormAmbiguous:
		if e.AssumeClear {
			return e.encrypt(row)
		}
		e.leave(&row.AppRow, stateapi.LeftAmbiguous, "")
	case store.FormKeyMissing, store.FormUnreadable:
		e.leave(&row.AppRow, stateapi.LeftUnreadable, "")
	case store.FormOtherStore:
		e.totals.OfOtherStores++
	}
	return nil
}

func (e *reencryption) encrypt(row *store.ExaminedRow) []byte {
	if row.ActorType == "" {
		return e.store.Cipher.Encrypt(row.Plain)
	}
	return e.store.Sealer.Keys[0].Seal(row.Key, row.Plain)
}

// inClear returns what the store has for an actor's value without encryption.
func inClear(value []byte) []byte {
	if store.IsEnvelope(value) {
		return store.EscapeEnvelope(value)
	}
	return value
}

func (e *reencryption) leave(row *store.AppRow, reason, detail string) {
	e.totals.Leave(reason, stateapi.LeftRow{Rows: 1, Example: row.Key, Error: detail})
	staysEncrypted := e.Actors == stateapi.ActorsOff && reservedactor.IsKind(row.ActorType, reservedactor.Workflow)
	if staysEncrypted || store.IsInstanceRow(row.ActorType, row.Name) {
		e.blocked = true
	}
}

// replace writes the new values. It returns the current versions of the rows that another writer has changed meanwhile.
func (e *reencryption) replace(ctx context.Context, batch []replacement) (changed []store.AppRow, err error) {
	if len(batch) == 0 {
		return nil, nil
	}
	s := e.store
	sets := make([]contrib.SetRequest, len(batch))
	keys := make([]driver.Row, len(batch))
	for i, r := range batch {
		keys[i] = r.Row
		sets[i] = s.RawSet(&driver.Row{Key: r.Key, Partition: r.Partition, Expires: r.Expires, Value: r.newValue})
		if r.ETag != "" {
			sets[i].ETag = &r.ETag
		}
		if s.Can.ComparesValues {
			sets[i].Metadata[stateapi.ExpectedValue] = string(r.Value)
		}
	}
	_, failure := store.WriteAll(ctx, s, store.OpSet, sets, s.SetAll)
	if failure == nil {
		e.totals.Rewritten += len(batch)
		return nil, nil
	}
	if store.Unanswered(failure) {
		return nil, stateerr.Save(s.Name, failure)
	}

	// Drivers differ in how they report a conflict, so the rows themselves show what has happened.
	current, err := s.ReadRaw(ctx, keys)
	for i, now := range current {
		switch r := batch[i]; {
		case now == nil:
		case bytes.Equal(now.Value, r.newValue):
			e.totals.Rewritten++
		case store.SameVersion(now, &r.Row):
			e.leave(&r.AppRow, stateapi.LeftFailed, fmt.Sprintf("%.300s", s.Target.Secrets.Text(failure.Error())))
		default:
			r.Row = *now
			changed = append(changed, r.AppRow)
		}
	}
	return changed, err
}
