package record

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

const (
	// readBatch is how many rows one bulk read asks for.
	readBatch = 500
	// loadAttempts is how often Load begins again because of a write.
	loadAttempts = 20
	// A backlog can change faster than it can be read. After fullAttempts, Load reads only its first partialRows.
	fullAttempts, partialRows = 2, 16
)

// Load reads an instance as it was after one commit. Anybody may call it, also while the owner writes: then
// the custom status and the propagated history may be those of a later commit, and a backlog may lack its end, as
// Instance.Unread tells. Such an instance cannot be committed.
//
// Two errors come with an Instance that can be committed and purged. With ErrNotFound it is empty. With a
// *DamagedError it has the rows that could be read; it stays damaged until a commit with Reset, unless the damage
// was in the inbox or the metadata. One that cannot be decrypted has no rows and may only be purged. Its status is
// STALLED, unless it has ended.
func (s *Store) Load(ctx context.Context, id string) (*Instance, error) {
	return s.LoadReserving(ctx, id, nil)
}

// LoadReserving is Load, but passes the expected Instance.Footprint to reserve before it reads the history. reserve may
// block or be nil, and its error ends the load.
func (s *Store) LoadReserving(ctx context.Context, id string, reserve func(footprint int64) error) (*Instance, error) {
	in, err := s.load(ctx, id, reserve)
	if in == nil {
		return nil, fmt.Errorf("load workflow instance %s: %w", id, err)
	}
	return in, err
}

func (s *Store) load(ctx context.Context, id string, reserve func(int64) error) (*Instance, error) {
	before, err := s.backend.GetActorKey(ctx, s.actorType, id, metadataKey)
	if err != nil {
		return nil, err
	}
	if reserve != nil && found(before) {
		m, _ := decodeMetadata(before.Data) // readInstance reports the damage.
		if err := reserve(m.footprint()); err != nil {
			return nil, err
		}
	}
	for attempt := range loadAttempts {
		if !found(before) {
			return Blank(id), ErrNotFound
		}
		l := loader{Instance: Blank(id), mayCutBacklog: attempt >= fullAttempts}
		if err := s.readInstance(ctx, &l, before); err != nil {
			return nil, err
		}
		// No store reads many rows in one transaction.
		after, err := s.backend.GetActorKey(ctx, s.actorType, id, metadataKey)
		switch {
		case err != nil:
			return nil, err
		case after.ETag != before.ETag && (l.damaged || !l.meta.unchangedIn(after.Data)):
			before = after
		case l.damaged:
			return l.Instance, l.damage
		case !l.Exists():
			return l.Instance, ErrNotFound
		default:
			return l.Instance, nil
		}
	}
	return nil, fmt.Errorf("%w during each of %d reads", ErrConflict, loadAttempts)
}

// CheckCurrent returns ErrConflict if the store has another state of an instance than in, as after the commit of
// another writer or a restore. It makes one read.
func (s *Store) CheckCurrent(ctx context.Context, in *Instance) error {
	item, err := s.backend.GetActorKey(ctx, s.actorType, in.ID, metadataKey)
	if err == nil && !bytes.Equal(item.Data, in.row) {
		return ErrConflict
	}
	return err
}

// Revision returns a checksum that changes with each write of the instance.
func (in *Instance) Revision() uint32 { return crc32.ChecksumIEEE(in.row) }

func found(item state.Item) bool { return len(item.Data) > 0 || item.ETag != "" }

// unchangedIn reports whether the rows of m's tables are the same under a later metadata row.
func (m *metadata) unchangedIn(row []byte) bool {
	later, err := decodeMetadata(row)
	return err == nil && m.run != 0 && later.run == m.run && later.tagged == m.tagged && m.spans[inbox].length == 0 &&
		!slices.ContainsFunc(m.spans[:], func(s span) bool { return s.start > 0 })
}

// loader fills an Instance from rows.
type loader struct {
	*Instance
	damage        *DamagedError // the first
	mayCutBacklog bool
}

func (l *loader) report(key string, cause error) {
	if !l.damaged {
		l.damaged, l.damage = true, &DamagedError{ID: l.ID, Key: key, Cause: cause}
	}
}

// reportUndecryptable takes precedence over other damage, and leaves the summary as the metadata has it.
func (l *loader) reportUndecryptable(row state.Item, singles []state.Item) {
	l.damaged, l.damage = true, &DamagedError{ID: l.ID, Key: row.Key, Cause: DecryptError(row.Err)}
	if l.meta.begunByDapr {
		l.addChildRows(singles[2], singles[3])
	}
	if l.meta.last == 0 {
		l.meta.status = protos.OrchestrationStatus_ORCHESTRATION_STATUS_STALLED
	}
}

func (s *Store) readInstance(ctx context.Context, l *loader, meta state.Item) error {
	l.row, l.etag = append([]byte{}, meta.Data...), meta.ETag
	var undecoded error
	if l.meta, undecoded = decodeMetadata(meta.Data); errors.Is(undecoded, errNewer) {
		return undecoded
	}
	if undecoded != nil {
		l.report(metadataKey, undecoded)
		if err := s.guessMetadata(ctx, l.Instance); err != nil {
			return err
		}
	}
	spans := l.meta.spans
	if at := &spans[inbox]; l.mayCutBacklog && at.start > 0 && at.length > partialRows {
		l.unread = at.length - partialRows
		at.length = partialRows
	}
	var keys []string
	for t, at := range spans {
		keys = appendKeys(keys, t, at.start, at.start+at.length)
	}
	items, err := s.readRows(ctx, l.ID, l.meta.tagged, keys, l.meta.singleKeys()...)
	if err != nil {
		return err
	}
	singles := items[len(keys):]
	l.hasCustomStatus, l.hasPropagated = found(singles[0]), found(singles[1])
	if l.meta.hasAttempts {
		row := singles[len(singles)-1]
		l.Attempts, l.hasAttempts = row.Data, found(row)
	}
	if i := slices.IndexFunc(items, func(item state.Item) bool { return item.Err != "" }); i >= 0 {
		l.reportUndecryptable(items[i], singles)
		return nil
	}
	for t, at := range spans {
		for i, item := range items[:at.length] {
			l.addRow(t, i, keys[i], item.Data, s.keepRaw)
		}
		items, keys = items[at.length:], keys[at.length:]
	}
	if l.CustomStatus, err = decodeCustomStatus(items[0].Data); err != nil {
		l.report(customStatusKey, err)
	}
	if row := items[1].Data; len(row) > 0 {
		l.Propagated = new(protos.PropagatedHistory)
		if err := proto.Unmarshal(row, l.Propagated); err != nil {
			l.Propagated = nil
			l.report(propagatedKey, err)
		}
	}
	if l.meta.begunByDapr {
		l.addChildRows(items[2], items[3])
	}
	l.Generation = l.meta.generation
	if l.unread > 0 {
		return nil // The stored summary covers the whole inbox.
	}
	l.meta.bytes = l.tableBytes.total(l.CustomStatus, l.Propagated)
	l.progress.summarize(&l.meta, l.Inbox)
	return nil
}

func (l *loader) addRow(table, position int, key string, row []byte, keepRaw bool) {
	if len(row) == 0 {
		l.report(key, nil)
		return
	}
	l.tableBytes[table] += int64(len(row))
	if table != history && table != inbox {
		rows := l.signing(table)
		*rows = append(*rows, row)
		return
	}
	e := new(protos.HistoryEvent)
	switch err := proto.Unmarshal(row, e); {
	case err != nil:
		l.report(key, err)
	case table == inbox:
		l.Inbox = append(l.Inbox, e)
	default:
		l.History = append(l.History, e)
		l.progress.add(position, e)
		if keepRaw {
			l.RawHistory = append(l.RawHistory, row)
		}
	}
}

// signing returns one of the three tables of signing.
func (in *Instance) signing(table int) *[][]byte {
	return [tables]*[][]byte{signatures: &in.Signatures, certificates: &in.Certificates, externalCertificates: &in.ExternalCertificates}[table]
}

func decodeCustomStatus(row []byte) (*wrapperspb.StringValue, error) {
	status := new(wrapperspb.StringValue)
	var err error
	if len(row) > 0 && row[0] == '"' { // Dapr before 1.15
		err = json.Unmarshal(row, &status.Value)
	} else {
		err = proto.Unmarshal(row, status)
	}
	if err != nil || status.GetValue() == "" {
		return nil, err
	}
	return status, nil
}

// guessMetadata takes the place of metadata that cannot be decoded: each table ends before its first missing row.
func (s *Store) guessMetadata(ctx context.Context, in *Instance) error {
	store, err := s.backend.ActorStore()
	if err != nil {
		return err
	}
	in.meta = metadata{generation: 1, tagged: s.tag(store, in.ID) != ""}
	for t := range tables {
		n := 0
		for more := true; more && n < MaxRows; {
			items, err := s.readRows(ctx, in.ID, in.meta.tagged, nil, appendKeys(nil, t, n, n+readBatch)...)
			if err != nil {
				return err
			}
			if missing := slices.IndexFunc(items, func(item state.Item) bool { return !found(item) }); missing >= 0 {
				items, more = items[:missing], false
			}
			n += len(items)
		}
		in.meta.spans[t] = span{length: n, extent: n}
	}
	return nil
}

// appendKeys appends the keys of a table's rows, from one number up to another and without that.
func appendKeys(keys []string, table, from, to int) []string {
	for n := from; n < to; n++ {
		keys = append(keys, rowKey(table, n))
	}
	return keys
}

// tag returns what puts a key of the instance into the slot of its metadata. It is empty except on a Redis with shards.
func (s *Store) tag(store state.ActorStore, id string) string {
	return store.SlotSuffix(s.actorType, id, customStatusKey, metadataKey)
}

// tagOf returns what the keys of an instance end with. It does not depend on the store, so that data can be moved.
func (s *Store) tagOf(store state.ActorStore, id string, tagged bool) string {
	if !tagged {
		return ""
	}
	return "{" + store.Key(s.actorType, id, metadataKey) + "}"
}

// readRows returns an item for each expected key and then for each optional one. An item that cannot be decrypted has an
// Err, and its Data is no event.
func (s *Store) readRows(ctx context.Context, id string, tagged bool, expected []string, optional ...string) ([]state.Item, error) {
	keys := slices.Concat(expected, optional)
	if tagged {
		store, err := s.backend.ActorStore()
		if err != nil {
			return nil, err
		}
		tag := s.tagOf(store, id, true)
		for i := range keys {
			keys[i] += tag
		}
	}
	all := make([]state.Item, 0, len(keys))
	for batch := range slices.Chunk(keys, readBatch) {
		items, err := s.backend.GetActorKeys(ctx, s.actorType, id, batch)
		if err != nil {
			return nil, err
		}
		all = append(all, items...)
	}
	// Some drivers give the rest of a bulk read as missing if it is interrupted.
	for i := range expected {
		if found(all[i]) {
			continue
		}
		item, err := s.backend.GetActorKey(ctx, s.actorType, id, keys[i])
		if err != nil {
			return nil, err
		}
		if !found(item) {
			break
		}
		all[i] = item
	}
	return all, nil
}
