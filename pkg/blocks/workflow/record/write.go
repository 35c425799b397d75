package record

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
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
//
// Each transaction begins with the fence: the write of the metadata, on the condition that its ETag is the one that the
// writer knows. So a writer that has missed another's transaction can change no row at all. A change that is too large
// for one transaction first writes rows where no reader looks (stage), and tidies up afterwards (compact). After each
// transaction the metadata describes the rows, so a writer may stop between any two.
type writer struct {
	*Store
	in    *Instance
	store state.ActorStore
	// tag ends the key of each row but the metadata. It is empty unless the instance has been on a Redis Cluster.
	tag string
	// hasIndex says that the store has an index.
	hasIndex bool
	// room is how many operations a transaction can have beside the fence.
	room int
	// forever is the metadata of a write that the store's time to live must not apply to.
	forever map[string]string
	// keepsBacklog says that compact leaves the inbox where it is.
	keepsBacklog bool
}

// writer returns the writer for an instance. The error wraps ErrInvalid if the store can never hold that instance.
func (s *Store) writer(ctx context.Context, in *Instance) (*writer, error) {
	store, err := s.backend.ActorStore()
	if err != nil {
		return nil, err
	}
	room, err := roomIn(store)
	if err != nil {
		return nil, err
	}
	isNew := in.row == nil
	if isNew {
		// The instance could be created even if only its shorter keys fit, but it could never be read. No key is longer
		// than this one.
		if err := store.CheckKey(s.actorType, in.ID, propagatedKey); err != nil {
			return nil, fmt.Errorf("%w: the state store %s cannot take the keys for this id: %w", ErrInvalid, store.Name, err)
		}
	}
	index, err := s.index(ctx)
	if err != nil {
		return nil, err
	}
	needsTags := s.tag(store, in.ID) != ""
	if isNew { // An existing instance must first move its rows, in addTags.
		in.meta.tagged = needsTags
	}
	w := &writer{Store: s, in: in, store: store, hasIndex: index != nil, room: room}
	w.tag = s.tagOf(store, in.ID, needsTags || in.meta.tagged)
	if store.Expires {
		w.forever = map[string]string{"ttlInSeconds": "-1"}
	}
	return w, nil
}

// roomIn returns how many operations a transaction can have beside the fence.
func roomIn(store state.ActorStore) (int, error) {
	if !limitsTransactions(store) {
		return maxOperations - 1, nil
	}
	if store.MaxOperations < minOperations {
		return 0, fmt.Errorf("%w: the state store %s allows %d operations in a transaction, and workflows need %d",
			ErrInvalid, store.Name, store.MaxOperations, minOperations)
	}
	return min(maxOperations, store.MaxOperations) - 1, nil
}

func limitsTransactions(store state.ActorStore) bool { return store.MaxOperations > 0 }

// put returns the operation that writes a row.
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
	if !limitsTransactions(w.store) {
		return n
	}
	size := 0
	for i := range n {
		size += len(operations[i].Value)
		if i > 0 && size > maxBytes {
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
	if err := w.learnETag(ctx); err != nil {
		return err
	}
	fence, changesIndex := w.fence(next)
	// The fence comes first, so that databases with locks on rows order the transactions of an instance by it.
	all := slices.Concat([]state.Operation{fence}, operations)
	err := w.backend.TransactActorKeys(ctx, w.actorType, w.in.ID, all)
	if err != nil {
		err = w.outcome(ctx, fence.Value, err)
	}
	if errors.Is(err, errReencrypted) {
		return w.transact(ctx, next, operations)
	}
	if err != nil {
		return err
	}
	if changesIndex {
		w.upkeep.noteWrite()
	}
	w.remember(next, &fence)
	return nil
}

// fence returns the operation that replaces the metadata with next, or deletes it if next is nil. changesIndex says
// that the operation also writes or deletes the instance's entry.
func (w *writer) fence(next *metadata) (fence state.Operation, changesIndex bool) {
	in := w.in
	creates := in.row == nil
	deletes := next == nil

	fence = state.Operation{Type: remove, SaveRequest: state.SaveRequest{Key: metadataKey}, NewETag: new(string)}
	fence.ETag = in.etag
	if creates { // There is no ETag yet, so the condition is that there is no row.
		fence.Concurrency = contrib.FirstWrite
	}
	if !deletes {
		fence.Type = upsert
		fence.Value = next.encode(rand.Uint64())
		fence.Metadata = w.forever
	}

	// Redis counts ETags from 1 for each new row. A writer from before a purge could then pass the fence of the next
	// instance with the same ID. An ETag that follows from a unique one is unique too.
	if w.store.Unique != nil {
		followsUnique := !creates && w.store.NextETag(fence.ETag, fence.Metadata) != ""
		if !followsUnique {
			fence.Metadata = merged(fence.Metadata, w.store.Unique.UniqueETags())
		}
	}

	// Redis keeps a set of the IDs for scans, and updates it only on request.
	mayBeUnlisted := creates || in.meta.fromDapr || in.damaged
	changesIDs := mayBeUnlisted || deletes
	if w.store.Index != nil && changesIDs {
		fence.Metadata = merged(fence.Metadata, w.store.Index.Indexed())
	}

	if !w.hasIndex {
		return fence, false
	}
	hadKey := in.meta.key != ""
	if deletes { // The driver deletes the entry with the metadata.
		if hadKey {
			fence.Metadata = merged(fence.Metadata, instanceindex.KeyRemoval())
		}
		return fence, true
	}
	// Without the signature, the driver would take this for another program's write, and mark the entry as stale.
	fence.Value = append([]byte(instanceindex.Signature), fence.Value...)
	entry := next.entry()
	if w.indexHas(entry) {
		return fence, false
	}
	fence.Metadata = merged(fence.Metadata, entry.MetadataAfter(hadKey))
	return fence, true
}

// indexHas reports whether the last write has left this entry in the index, as it has before most turns.
func (w *writer) indexHas(entry instanceindex.Entry) bool {
	if !signed(w.in.row) {
		return false
	}
	// Load may have derived another summary than the row has, so the row decides.
	before, err := decodeMetadata(w.in.row)
	if err != nil {
		return false
	}
	return before.entry() == entry
}

// remember gives the instance what the next transaction needs to know of a fence that has been written.
func (w *writer) remember(next *metadata, fence *state.Operation) {
	in := w.in
	in.row = fence.Value
	if next == nil {
		in.meta = metadata{}
		in.etag = ""
		return
	}
	in.meta = *next
	in.meta.fromDapr = false
	// If the driver neither reports nor predicts the ETag, learnETag reads it before the next transaction.
	in.etag = cmp.Or(*fence.NewETag, w.store.NextETag(fence.ETag, fence.Metadata))
}

// merged returns a new map, because operations share theirs.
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
	case !bytes.Equal(item.Data, in.row): // The ETag belongs to another writer's row.
		return ErrConflict
	case item.ETag == "":
		return fmt.Errorf("%w: the state store %s gives no etags: use another store for actors", ErrInvalid, w.store.Name)
	}
	in.etag = item.ETag
	return nil
}

// errReencrypted says that a transaction has failed only because re-encryption has given the metadata another ETag.
// The instance has that ETag, so the transaction can be repeated.
var errReencrypted = errors.New("the instance was re-encrypted")

// outcome returns nil if a transaction that failed has written the metadata after all. That happens if its response
// is lost, and then a declared retry even reports a conflict. row is nil for a delete.
func (w *writer) outcome(ctx context.Context, row []byte, failure error) error {
	item, err := w.backend.GetActorKey(ctx, w.actorType, w.in.ID, metadataKey)
	if err != nil {
		return failure
	}
	shouldExist := row != nil
	// No two writes have the same row, so an equal one comes from this transaction.
	tookEffect := found(item) == shouldExist && bytes.Equal(item.Data, row)
	if tookEffect {
		return nil
	}
	wrongETag := errors.As(failure, new(*contrib.ETagError))
	unchanged := w.in.row != nil && bytes.Equal(item.Data, w.in.row)
	if wrongETag && unchanged && state.Reencrypted(w.in.etag, item.ETag) {
		w.in.etag = item.ETag
		return errReencrypted
	}
	// Many drivers have no ETagError for a first write.
	createdByAnother := w.in.row == nil && found(item) && !store.Unanswered(failure)
	if wrongETag || createdByAnother {
		return ErrConflict
	}
	return failure
}

// stage writes rows that are outside the tables, until the rest fits into one transaction with the last operations.
// It returns that rest with them. during is the metadata for the meantime.
func (w *writer) stage(ctx context.Context, during metadata, rows, last []state.Operation) ([]state.Operation, error) {
	rest := append(rows, last...)
	for !w.fits(rest) {
		// The last operations change what readers see, so they must wait for the final transaction.
		stageable := rest[:len(rest)-len(last)]
		if len(stageable) == 0 {
			break
		}
		n := w.fitting(stageable)
		if err := w.transact(ctx, &during, rest[:n]); err != nil {
			return nil, err
		}
		rest = rest[n:]
	}
	return rest, nil
}

// compact moves each table to the start of its keys, where Dapr expects it, and deletes the rows that are in no table.
func (w *writer) compact(ctx context.Context) error {
	for t := range tables {
		if t == inbox && w.keepsBacklog {
			continue
		}
		if err := w.moveDown(ctx, t); err != nil {
			return err
		}
		if err := w.deleteLeftovers(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

// moveDown copies the rows of a table to the start of its keys, and then makes the copies count. It relies on a start
// that is not below the length, so that the copies overwrite no row of the table.
func (w *writer) moveDown(ctx context.Context, table int) error {
	next := w.in.meta
	at := next.spans[table]
	if at.start == 0 {
		return nil
	}
	keys := appendKeys(nil, table, at.start, at.start+at.length)
	items, err := w.readRows(ctx, w.in.ID, next.tagged, keys)
	if err != nil {
		return err
	}
	copies := make([]state.Operation, len(items))
	for i, item := range items {
		copies[i] = w.put(rowKey(table, i), item.Data)
	}
	rest, err := w.stage(ctx, next, copies, nil)
	if err != nil {
		return err
	}
	next.spans[table].start = 0
	return w.transact(ctx, &next, rest)
}

// deleteLeftovers deletes the rows beyond the end of a table. It begins with the last, so that each transaction can
// lower the extent.
func (w *writer) deleteLeftovers(ctx context.Context, table int) error {
	next := w.in.meta
	at := &next.spans[table]
	for at.extent > at.length {
		from := max(at.length, at.extent-w.room)
		deletes, err := w.dropExisting(ctx, appendKeys(nil, table, from, at.extent))
		if err != nil {
			return err
		}
		at.extent = from
		isLast := at.extent == at.length
		if len(deletes) == 0 && !isLast { // A later transaction saves the extent.
			continue
		}
		if err := w.transact(ctx, &next, deletes); err != nil {
			return err
		}
	}
	return nil
}

// dropExisting returns the operations that delete the rows with these keys. A writer that was interrupted has not
// written all rows below the extent, so it reads which exist.
func (w *writer) dropExisting(ctx context.Context, keys []string) ([]state.Operation, error) {
	items, err := w.readRows(ctx, w.in.ID, w.in.meta.tagged, nil, keys...)
	if err != nil {
		return nil, err
	}
	var deletes []state.Operation
	for i, item := range items {
		if found(item) {
			deletes = append(deletes, w.drop(keys[i]))
		}
	}
	return deletes, nil
}
