package record

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

// Commit writes all of a change or nothing, and applies it to in. It creates the instance if that does not exist.
//
// That takes one transaction, with the new rows and the metadata. If the store allows fewer operations, rows are
// first written beyond the ends of their tables, where no reader looks, and the last transaction makes them count.
//
// After an error, the exported fields of in are unchanged. With ErrConflict, another writer came first. With an error
// that wraps ErrInvalid, the change can never be written. After any other error it may have been written, or may be
// later: Load the instance again. Of that change and the next one from the same state, at most one takes effect.
func (s *Store) Commit(ctx context.Context, in *Instance, c Change) error {
	if !s.indexed.Load() && !s.indexed.Swap(true) && (s.missesWrites() || !s.Indexed()) {
		// It is cheapest while there are few instances. If it fails, a list tries again, and works without it.
		_ = s.backend.IndexActors(ctx, s.actorType, metadataKey)
	}
	if c.Past != nil {
		c.History = slices.Concat(c.Past, c.History)
	}
	w, err := s.writer(ctx, in)
	if err == nil {
		err = w.commit(ctx, &c)
	}
	if err != nil {
		return fmt.Errorf("save workflow instance %s: %w", in.ID, err)
	}
	return nil
}

// edit is the change of one table.
type edit struct {
	rows    [][]byte
	replace bool // or else append
	// same counts the first rows of a replacement that the table has already.
	same int
}

// prepared has the last transaction of a commit, and the parts of the instance as they are after it.
type prepared struct {
	operations []state.Operation
	meta       metadata
	progress   progress
	inbox      []*protos.HistoryEvent
	child      childRows
	attempts   []byte
	sizes      tableBytes
	singles    singleRows
	edits      [tables]edit
}

func (w *writer) commit(ctx context.Context, c *Change) error {
	p, err := w.prepare(ctx, c)
	if err != nil {
		return err
	}
	if err := w.transact(ctx, &p.meta, p.operations); err != nil {
		return err
	}
	w.updateInstance(c, p)
	w.noteHold(&p.meta)
	_ = w.compact(ctx) // the change counts already, and the next writer tries again
	return nil
}

// prepare encodes a change, and stages the rows that do not fit into one transaction. Its large stack frame must be
// gone during that transaction, or PostgreSQL's driver outgrows the stack of goroutine.GrowStack in every step.
func (w *writer) prepare(ctx context.Context, c *Change) (*prepared, error) {
	in := w.in
	if in.unread > 0 {
		return nil, ErrConflict
	}
	waiting, err := in.inboxAfter(c)
	if err != nil {
		return nil, err
	}
	singles, after, err := w.singles(c)
	if err != nil {
		return nil, err
	}
	deletes, child := w.dropChildRows(c.Reset)
	singles = append(singles, deletes...)
	ofAttempts, attempts := w.writeAttempts(c)
	singles = append(singles, ofAttempts...)
	backlog := w.editBacklog(c, waiting, singles)
	w.keepsBacklog = backlog != nil
	edits, err := w.edits(c, waiting)
	if err != nil {
		return nil, err
	}
	if err := w.addTags(ctx); err != nil {
		return nil, err
	}
	if err := w.compact(ctx); err != nil { // after a writer that was interrupted
		return nil, err
	}
	sizes := in.tableBytes.after(&edits)
	if backlog != nil {
		if err := w.moveUp(ctx, backlog.from); err != nil {
			return nil, err
		}
		singles = append(singles, backlog.operations...)
		sizes[inbox] += backlog.addedBytes
	}
	next, progress := in.next(c, waiting)
	next.hasAttempts = len(attempts) > 0
	next.bytes = sizes.total(after.customStatus, after.propagated)
	rows := w.place(&next, &edits, false)
	all := append(rows, singles...)
	if !w.fits(all) {
		rows = w.place(&next, &edits, true)
		during := in.meta
		for t := range tables {
			during.spans[t].extent = next.spans[t].extent
		}
		if all, err = w.stage(ctx, during, rows, singles); err != nil {
			return nil, err
		}
	} else if !in.damaged {
		all = w.withDeletes(&next, all)
	}
	if backlog != nil {
		next.spans[inbox] = backlog.spanAfter(in.meta.spans[inbox])
	}
	return &prepared{
		operations: all, meta: next, progress: progress, inbox: waiting, child: child, attempts: attempts, sizes: sizes, singles: after, edits: edits,
	}, nil
}

// updateInstance applies a committed change to the instance in memory.
func (w *writer) updateInstance(c *Change, p *prepared) {
	in := w.in
	in.Generation, in.Inbox, in.progress = p.meta.generation, p.inbox, p.progress
	in.child = p.child
	in.Attempts, in.hasAttempts = p.attempts, p.meta.hasAttempts
	in.tableBytes = p.sizes
	in.CustomStatus, in.hasCustomStatus = p.singles.customStatus, p.singles.hasCustomStatus
	in.Propagated, in.hasPropagated = p.singles.propagated, p.singles.hasPropagated
	if c.replacesHistory() {
		in.History, in.RawHistory, in.Signatures, in.Certificates = nil, nil, nil, nil
	}
	if c.Reset {
		in.ExternalCertificates, in.damaged = nil, false
	}
	in.History = append(in.History, c.History...)
	if w.keepRaw {
		in.RawHistory = append(in.RawHistory, p.edits[history].rows...)
	}
	for t := signatures; t < tables; t++ {
		*in.signing(t) = append(*in.signing(t), p.edits[t].rows...)
	}
}

func (in *Instance) inboxAfter(c *Change) ([]*protos.HistoryEvent, error) {
	if c.DropInbox < 0 || c.DropInbox > len(in.Inbox) {
		return nil, fmt.Errorf("%w: %d events cannot be removed from an inbox of %d", ErrInvalid, c.DropInbox, len(in.Inbox))
	}
	if c.DropInbox == 0 {
		return append(in.Inbox, c.Inbox...), nil
	}
	return slices.Concat(in.Inbox[c.DropInbox:], c.Inbox), nil
}

// edits returns the change of each table, except for a backlog. waiting is the new inbox.
func (w *writer) edits(c *Change, waiting []*protos.HistoryEvent) (edits [tables]edit, err error) {
	in := w.in
	if c.RawHistory != nil && len(c.RawHistory) != len(c.History) {
		return edits, fmt.Errorf("%w: there are bytes for %d of %d events", ErrInvalid, len(c.RawHistory), len(c.History))
	}
	edits = [tables]edit{
		history:              {rows: c.RawHistory, replace: c.replacesHistory(), same: in.unchangedRows(c)},
		signatures:           {rows: c.Signatures, replace: c.replacesHistory()},
		certificates:         {rows: c.Certificates, replace: c.replacesHistory()},
		externalCertificates: {rows: c.ExternalCertificates, replace: c.Reset},
	}
	if c.RawHistory == nil {
		if edits[history].rows, err = marshal(c.History); err != nil {
			return edits, err
		}
	}
	written := c.Inbox
	switch {
	case w.keepsBacklog:
		written = nil
	case c.DropInbox > 0 || in.damaged:
		edits[inbox].replace = true
		written = waiting
	}
	if edits[inbox].rows, err = marshal(written); err != nil {
		return edits, err
	}
	for t, e := range edits {
		if len(e.rows) > MaxRows || !e.replace && in.meta.spans[t].length+len(e.rows) > MaxRows {
			return edits, fmt.Errorf("%w: there would be more than %d rows %s*: use continue-as-new", ErrInvalid, MaxRows, tablePrefix[t])
		}
		if slices.ContainsFunc(e.rows, func(row []byte) bool { return len(row) == 0 }) {
			return edits, fmt.Errorf("%w: a row %s* is empty", ErrInvalid, tablePrefix[t])
		}
	}
	return edits, nil
}

// unchangedRows counts the first events of Change.Past that need not be written again.
func (in *Instance) unchangedRows(c *Change) (n int) {
	for n < min(len(c.Past), len(in.History)) && c.Past[n] == in.History[n] && !in.damaged {
		hasSameBytes := c.RawHistory == nil || n < len(in.RawHistory) && bytes.Equal(c.RawHistory[n], in.RawHistory[n])
		if !hasSameBytes {
			break
		}
		n++
	}
	return n
}

func marshal(events []*protos.HistoryEvent) (rows [][]byte, err error) {
	rows = make([][]byte, len(events))
	for i, e := range events {
		if rows[i], err = marshalOne(e); err != nil {
			return nil, err
		}
	}
	return rows, nil
}

func marshalOne(m proto.Message) ([]byte, error) {
	row, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return row, nil
}

// singleRows is the state of the rows that are in no table.
type singleRows struct {
	customStatus                   *wrapperspb.StringValue
	propagated                     *protos.PropagatedHistory
	hasCustomStatus, hasPropagated bool
}

// singles returns the operations for the rows that are in no table, and what they lead to.
func (w *writer) singles(c *Change) (operations []state.Operation, after singleRows, err error) {
	in := w.in
	after = singleRows{in.CustomStatus, in.Propagated, in.hasCustomStatus, in.hasPropagated}
	if c.Reset || c.CustomStatus != nil {
		if after.customStatus = c.CustomStatus; c.CustomStatus.GetValue() == "" {
			after.customStatus = nil
		}
	}
	// As in Dapr, an instance with a history has the row even if it is empty.
	if after.customStatus.GetValue() != in.CustomStatus.GetValue() || in.damaged || !in.hasCustomStatus && len(c.History) > 0 {
		row, err := marshalOne(after.customStatus)
		if err != nil {
			return nil, after, err
		}
		operations, after.hasCustomStatus = append(operations, w.put(customStatusKey, row)), true
	}
	switch {
	case c.Propagated != nil:
		row, err := marshalOne(c.Propagated)
		if err != nil {
			return nil, after, err
		}
		operations, after.propagated, after.hasPropagated = append(operations, w.put(propagatedKey, row)), c.Propagated, true
	case c.Reset && in.hasPropagated:
		operations, after.propagated, after.hasPropagated = append(operations, w.drop(propagatedKey)), nil, false
	}
	return operations, after, nil
}

// next returns the metadata after a change, with the spans from before it.
func (in *Instance) next(c *Change, waiting []*protos.HistoryEvent) (metadata, progress) {
	m, p, length := in.meta, in.progress, in.meta.spans[history].length
	switch {
	case c.Generation > 0:
		m.generation = c.Generation
	case !in.Exists():
		m.generation = 1
	case c.Reset:
		m.generation++
	}
	if c.replacesHistory() {
		p, length, m.expires = progress{}, 0, 0
	}
	if c.Reset {
		m.begunByDapr = false
	}
	if c.Reset || !in.Exists() {
		m.expires = 0
		m.rerun = Rerun{}
	}
	m.rerun = *cmp.Or(c.Rerun, &m.rerun)
	m.working = c.Working
	m.alarm = c.Alarm
	m.heldSince = 0
	if !c.HeldSince.IsZero() {
		m.heldSince = max(nanoseconds(c.HeldSince), 1)
	}
	m.ticket = c.Ticket
	m.unpublished = c.Unpublished
	if !c.Expires.IsZero() {
		m.expires = max(nanoseconds(c.Expires), 1)
	}
	if c.replacesHistory() || m.run == 0 {
		m.run = rand.Uint64() | 1
	}
	for i, e := range c.History {
		p.add(length+i, e)
	}
	p.summarize(&m, waiting)
	if c.Reset {
		m.firstCreated = 0
		// Only an ended instance can be replaced by a new one with its ID. Any other continues as new.
		switch {
		case in.Exists() && in.progress.Ended == nil:
			m.firstCreated = in.meta.listTime()
		case !in.Exists() && !c.FirstCreated.IsZero():
			m.firstCreated = nanoseconds(c.FirstCreated)
		}
	}
	return m, p
}

// place returns the writes of the tables' new rows, and sets the spans of next. With aside, none of them overwrites
// a row that counts before the commit.
func (w *writer) place(next *metadata, edits *[tables]edit, aside bool) []state.Operation {
	count := minOperations
	for _, e := range edits {
		count += len(e.rows)
	}
	operations := make([]state.Operation, 0, count)
	for t, e := range edits {
		at := w.in.meta.spans[t]
		if e.replace {
			if aside && at.length > 0 && len(e.rows) > 0 {
				at.start = max(at.length, len(e.rows))
			}
			at.length = 0
		}
		for _, row := range e.rows {
			if at.start > 0 || at.length >= e.same {
				operations = append(operations, w.put(rowKey(t, at.start+at.length), row))
			}
			at.length++
		}
		at.extent = max(at.extent, at.start+at.length)
		next.spans[t] = at
	}
	return operations
}

// withDeletes adds the deletes of the rows beyond the ends of next's tables, if they fit into the transaction. All
// these rows must exist. It passes over a backlog.
func (w *writer) withDeletes(next *metadata, operations []state.Operation) []state.Operation {
	count := len(operations)
	for _, at := range next.spans {
		if at.start == 0 {
			count += at.extent - at.length
		}
	}
	if count > w.room {
		return operations
	}
	for t := range next.spans {
		at := &next.spans[t]
		if at.start > 0 {
			continue
		}
		for n := at.length; n < at.extent; n++ {
			operations = append(operations, w.drop(rowKey(t, n)))
		}
		at.extent = at.length
	}
	return operations
}

// Purge deletes all rows of an instance and empties in. With ErrConflict, another writer came first.
//
// If that takes several transactions, the instance ends with the first. A purge that is interrupted after it leaves
// rows behind: Load gives ErrNotFound, and Purge or Commit of the Instance that comes with it deletes them.
func (s *Store) Purge(ctx context.Context, in *Instance) error {
	if in.row == nil {
		return nil
	}
	w, err := s.writer(ctx, in)
	if err == nil {
		err = w.purge(ctx)
	}
	if err != nil {
		return fmt.Errorf("purge workflow instance %s: %w", in.ID, err)
	}
	return nil
}

func (w *writer) purge(ctx context.Context) error {
	if err := w.addTags(ctx); err != nil {
		return err
	}
	in := w.in
	deletes, _ := w.dropChildRows(true)
	if in.hasCustomStatus {
		deletes = append(deletes, w.drop(customStatusKey))
	}
	if in.hasPropagated {
		deletes = append(deletes, w.drop(propagatedKey))
	}
	if in.hasAttempts {
		deletes = append(deletes, w.drop(attemptsKey))
	}
	// With its expiry, retention finds the rest.
	rest := metadata{tagged: in.meta.tagged, expires: in.meta.expires}
	for t, at := range in.meta.spans {
		rest.spans[t].extent = at.extent
	}
	if in.meta.isCompact() && !in.damaged {
		deletes = w.withDeletes(&rest, deletes)
	}
	if !rest.isCompact() {
		if err := w.transact(ctx, &rest, deletes); err != nil {
			return err
		}
		*in, deletes = Instance{ID: in.ID, stored: stored{meta: in.meta, row: in.row, etag: in.etag}}, nil
		if err := w.compact(ctx); err != nil {
			return err
		}
	}
	if err := w.transact(ctx, nil, deletes); err != nil {
		return err
	}
	*in = Instance{ID: in.ID}
	return nil
}
