package transfer

import (
	"context"
	"errors"
	"fmt"
	"time"

	contrib "github.com/dapr/components-contrib/state"
	"github.com/google/uuid"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
)

// Components with one table and one key prefix see each other's values. This file decides which of them exports a value,
// because an import would otherwise write two versions of it, such as one in clear text and one encrypted.

// neighbor is another store of the app that may have the same values as the exported one.
type neighbor struct {
	*store.Store
	exported bool
	// sameTable is asked only if a value depends on the answer, because it writes to the database once.
	sameTable func() (bool, error)
}

func mayShareValues(a, b *store.Store) bool {
	return a.Name != b.Name && a.Prefix == b.Prefix && catalog.Canonical(a.Kind) == catalog.Canonical(b.Kind)
}

// readability says how well a store reads a stored value. Higher is better.
type readability int

const (
	undecryptable readability = iota
	asStored
	decryptable
)

func readabilityOf(s *store.Store, value []byte) readability {
	if s.Cipher == nil {
		return asStored
	}
	if _, _, err := s.Cipher.Decrypt(value); err != nil {
		return undecryptable
	}
	return decryptable
}

// precedes orders stores that read a value equally well. An app with a second store rarely has values in that of actors.
func precedes(a, b *store.Store) bool {
	if a.ForActors != b.ForActors {
		return b.ForActors
	}
	return a.Name < b.Name
}

// owns reports whether a stored value belongs into the export of this store, and counts it if no store will export it.
func (e *exporter) owns(value []byte) (bool, error) {
	if len(e.neighbors) == 0 {
		return true, nil
	}
	ours, owned := readabilityOf(e.store, value), true
	// Equal copies do no harm, and let the components move to two databases.
	copiesMayDiffer := e.snapshot != nil || ours == undecryptable
	for _, n := range e.neighbors {
		theirs := readabilityOf(n.Store, value)
		winsTie := theirs == ours && copiesMayDiffer && n.exported && precedes(n.Store, e.store)
		if theirs <= ours && !winsTie {
			continue
		}
		switch shared, err := n.sameTable(); {
		case err != nil:
			return false, fmt.Errorf("cannot write a temporary row to find out whether the state stores %s and %s share a table: %w", e.store.Name, n.Name, err)
		case shared && n.exported:
			return false, nil
		case shared:
			owned = false
		}
	}
	if !owned {
		e.counts.OtherStoreValues++
	}
	return owned, nil
}

// seesWrites reports whether one store finds a row that another has written. A stored ID would not prove that, because a
// copy of the database has it too. The row looks like a note, which lists and exports leave out.
func seesWrites(ctx context.Context, reader, writer *store.Store) (bool, error) {
	row := driver.Row{Key: writer.Prefix + store.NotePrefix + uuid.NewString(), Value: store.NoteAsJSON("probe"), JSON: true}
	if writer.Can.Has(contrib.FeatureTTL) {
		row.Expires = time.Now().Add(time.Hour)
	}
	err := store.DoWrite(ctx, writer.Target, store.OpSet, func(ctx context.Context) error { return writer.Driver.Set(ctx, new(writer.RawSet(&row))) })
	if err != nil {
		return false, err
	}
	found, readErr := reader.ReadRaw(ctx, []driver.Row{row})
	err = store.DoWrite(ctx, writer.Target, store.OpDelete, func(ctx context.Context) error {
		return writer.Driver.Delete(ctx, &contrib.DeleteRequest{Key: row.Key})
	})
	return readErr == nil && found[0] != nil, errors.Join(readErr, err)
}
