package record

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/workflow/instanceindex"
	"github.com/hyperdapr/dapr/pkg/runtime/state"
)

const (
	// maxOperations limits a transaction in every store, so that others do not wait long for it.
	maxOperations = 1000
	// minOperations is what the last transaction of a commit needs: the metadata, the custom status and the
	// propagated history.
	minOperations = 3
	// maxBytes limits the rows of a transaction in stores that limit its operations, because these limit its size too.
	// A larger row gets a transaction of its own.
	maxBytes = 1 << 20
)

// The types of operations.
const upsert, remove = "upsert", "delete"

// writer makes the transactions of one commit or purge.
type writer struct {
	*Store
	in    *Instance
	store state.ActorStore
	tag   string
	// indexed says that the store has an index.
	indexed bool
	// room is how many operations a transaction can have beside that for the metadata.
	room int
	// forever is the metadata of a write that the store's time to live must not apply to.
	forever map[string]string
}

func (s *Store) writer(ctx context.Context, in *Instance) (*writer, error) {
	store, err := s.backend.ActorStore()
	if err != nil {
		return nil, err
	}
	w := &writer{Store: s, in: in, store: store, room: maxOperations - 1}
	if store.MaxOperations > 0 {
		if store.MaxOperations < minOperations {
			return nil, fmt.Errorf("%w: the state store %s allows %d operations in a transaction, and workflows need %d",
				ErrInvalid, store.Name, store.MaxOperations, minOperations)
		}
		w.room = min(w.room, store.MaxOperations-1)
	}
	if in.row == nil { // otherwise it could be created, but never be read
		if err := store.CheckKey(s.actorType, in.ID, propagatedKey); err != nil { // no key is longer
			return nil, fmt.Errorf("%w: the state store %s cannot take the keys for this id: %w", ErrInvalid, store.Name, err)
		}
	}
	index, err := s.index(ctx)
	if err != nil {
		return nil, err
	}
	w.indexed = index != nil
	if store.Expires {
		w.forever = map[string]string{"ttlInSeconds": "-1"}
	}
	tagged := s.tag(store, in.ID) != ""
	if in.row == nil {
		in.meta.tagged = tagged
	}
	w.tag = s.tagOf(store, in.ID, tagged || in.meta.tagged)
	return w, nil
}

func (w *writer) put(key string, value []byte) state.Operation {
	o := state.Operation{Type: upsert, SaveRequest: state.SaveRequest{Key: key + w.tag, Value: value}}
	o.Metadata = w.forever
	return o
}

// drop returns the operation that deletes a row. The row must exist, or Cosmos DB refuses the transaction.
func (w *writer) drop(key string) state.Operation {
	return state.Operation{Type: remove, SaveRequest: state.SaveRequest{Key: key + w.tag}}
}

// fitting returns how many of the first operations fit into a transaction. That is at least one, if there is any.
func (w *writer) fitting(operations []state.Operation) int {
	n := min(len(operations), w.room)
	if w.store.MaxOperations < 1 {
		return n
	}
	size := 0
	for i := range n {
		if size += len(operations[i].Value); size > maxBytes && i > 0 {
			return i
		}
	}
	return n
}

func (w *writer) fits(operations []state.Operation) bool {
	return w.fitting(operations) == len(operations)
}

// transact executes the operations and replaces the metadata, if nobody else has written. If next is nil, it deletes
// the metadata.
func (w *writer) transact(ctx context.Context, next *metadata, operations []state.Operation) error {
	in := w.in
	if err := w.learnETag(ctx); err != nil {
		return err
	}
	fence := state.Operation{Type: remove, SaveRequest: state.SaveRequest{Key: metadataKey}, NewETag: new(string)}
	if fence.ETag = in.etag; next != nil {
		fence.Type, fence.Value, fence.Metadata = upsert, next.encode(rand.Uint64()), w.forever
	}
	if in.row == nil {
		fence.Concurrency = contrib.FirstWrite
	}
	if w.store.Unique != nil && (in.row == nil || w.store.NextETag(fence.ETag, fence.Metadata) == "") {
		fence.Metadata = merged(fence.Metadata, w.store.Unique.UniqueETags())
	}
	if w.store.Index != nil && (in.row == nil || in.meta.fromDapr || in.damaged || next == nil) {
		fence.Metadata = merged(fence.Metadata, w.store.Index.Indexed())
	}
	changesEntry := false
	if w.indexed && next != nil {
		fence.Value = append([]byte(instanceindex.Signature), fence.Value...)
		entry := next.entry()
		// Load may have derived another summary than the row has, so the row decides.
		before, err := decodeMetadata(in.row)
		if changesEntry = err != nil || !signed(in.row) || before.entry() != entry; changesEntry {
			fence.Metadata = merged(fence.Metadata, entry.Metadata())
		}
	}
	// It comes first, so that databases with locks on rows order the transactions of an instance by it.
	all := append(append(make([]state.Operation, 0, 1+len(operations)), fence), operations...)
	if err := w.backend.TransactActorKeys(ctx, w.actorType, in.ID, all); err != nil {
		if err = w.outcome(ctx, fence.Value, err); err != nil {
			return err
		}
	}
	if w.indexed && (changesEntry || next == nil) {
		w.upkeep.noteWrite()
	}
	if in.row, in.etag, in.meta = fence.Value, "", (metadata{}); next != nil {
		in.meta, in.etag = *next, cmp.Or(*fence.NewETag, w.store.NextETag(fence.ETag, fence.Metadata))
		in.meta.fromDapr = false
	}
	return nil
}

func merged(a, b map[string]string) map[string]string {
	both := make(map[string]string, len(a)+len(b))
	maps.Copy(both, a)
	maps.Copy(both, b)
	return both
}

// learnETag reads the ETag of the last write, if the driver could not tell it.
func (w *writer) learnETag(ctx context.Context) error {
	in := w.in
	if in.row == nil || in.etag != "" {
		return nil
	}
	item, err := w.backend.GetActorKey(ctx, w.actorType, in.ID, metadataKey)
	switch {
	case err != nil:
		return err
	case !bytes.Equal(item.Data, in.row):
		return ErrConflict
	case item.ETag == "":
		return fmt.Errorf("%w: the state store %s gives no etags: use another store for actors", ErrInvalid, w.store.Name)
	}
	in.etag = item.ETag
	return nil
}

// outcome returns nil if a transaction that failed has written the metadata after all. That happens if its answer
// is lost, and then a declared retry even reports a conflict. row is nil for a delete.
func (w *writer) outcome(ctx context.Context, row []byte, failure error) error {
	item, err := w.backend.GetActorKey(ctx, w.actorType, w.in.ID, metadataKey)
	switch {
	case err != nil:
		return failure
	case bytes.Equal(item.Data, row) && found(item) == (row != nil):
		return nil
	case errors.As(failure, new(*contrib.ETagError)):
		return ErrConflict
	case w.in.row == nil && found(item) && !state.Unanswered(failure): // many drivers have no ETagError for a first-write
		return ErrConflict
	}
	return failure
}

// stage writes rows that are outside the tables, until the rest fits into one transaction with the last operations.
// It returns that rest with them. during is the metadata for the meantime.
func (w *writer) stage(ctx context.Context, during metadata, rows, last []state.Operation) ([]state.Operation, error) {
	all := append(rows, last...)
	for len(all) > len(last) && !w.fits(all) {
		n := w.fitting(all[:len(all)-len(last)])
		if err := w.transact(ctx, &during, all[:n]); err != nil {
			return nil, err
		}
		all = all[n:]
	}
	return all, nil
}

// compact moves each table to the start of its keys, and deletes the rows that are in no table.
func (w *writer) compact(ctx context.Context) error {
	for t := range tables {
		if err := w.moveDown(ctx, t); err != nil {
			return err
		}
		if err := w.sweep(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

// moveDown relies on a start that is not below the length, so that the copies overwrite no row of the table.
func (w *writer) moveDown(ctx context.Context, table int) error {
	next := w.in.meta
	at := next.spans[table]
	if at.start == 0 {
		return nil
	}
	items, err := w.readRows(ctx, w.in.ID, next.tagged, appendKeys(nil, table, at.start, at.start+at.length))
	if err != nil {
		return err
	}
	rows := make([]state.Operation, len(items))
	for i, item := range items {
		rows[i] = w.put(rowKey(table, i), item.Data)
	}
	if rows, err = w.stage(ctx, next, rows, nil); err != nil {
		return err
	}
	next.spans[table].start = 0
	return w.transact(ctx, &next, rows)
}

// sweep deletes the rows beyond the end of a table.
func (w *writer) sweep(ctx context.Context, table int) error {
	next := w.in.meta
	for at := &next.spans[table]; at.extent > at.length; {
		from := max(at.length, at.extent-w.room)
		keys := appendKeys(nil, table, from, at.extent)
		items, err := w.readRows(ctx, w.in.ID, next.tagged, nil, keys...)
		if err != nil {
			return err
		}
		var deletes []state.Operation
		for i, item := range items {
			if found(item) {
				deletes = append(deletes, w.drop(keys[i]))
			}
		}
		if at.extent = from; len(deletes) > 0 || from == at.length {
			if err := w.transact(ctx, &next, deletes); err != nil {
				return err
			}
		}
	}
	return nil
}
