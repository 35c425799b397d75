package record

import (
	"context"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

// Dapr expects the inbox to begin at row 0, so removing its first event rewrites all others. A backlog therefore moves
// to higher row numbers, where it can shrink and grow at both ends. Its start is never below its length, because moveDown
// relies on that.

// A backlog moves back once it begins beyond maxDrift times its length plus readBatch, because deleteLeftovers reads all
// row numbers below it.
const maxDrift = 8

// splice changes an inbox, and leaves the rows of most events where they are.
type splice struct {
	before, after []*protos.HistoryEvent
	// shift is by how much the start grows, so after[i] gets the row of before[i+shift].
	shift int
}

// spliceOf aligns two inboxes at the middle event of the first. It returns false if the second lacks that event.
func spliceOf(before, after []*protos.HistoryEvent) (splice, bool) {
	if len(before) == 0 {
		return splice{}, false
	}
	middle := len(before) / 2
	at := slices.Index(after, before[middle])
	return splice{before, after, middle - at}, at >= 0
}

func eventAt(events []*protos.HistoryEvent, i int) *protos.HistoryEvent {
	if i < 0 || i >= len(events) {
		return nil
	}
	return events[i]
}

// backlogEdit is a splice as the store gets it.
type backlogEdit struct {
	// from is the row at which the inbox must begin before the operations.
	from int
	splice
	operations []state.Operation
	addedBytes int64
}

// editBacklog returns nil if the inbox is to be written in the usual way. others are the operations that must share the
// last transaction with the result.
func (w *writer) editBacklog(c *Change, waiting []*protos.HistoryEvent, others []state.Operation) *backlogEdit {
	in := w.in
	start := in.meta.spans[inbox].start
	onlyAppends := start == 0 && c.DropInbox == 0
	if !c.Backlog || in.damaged || onlyAppends {
		return nil
	}
	s, aligned := spliceOf(in.Inbox, waiting)
	if start == 0 {
		start = 2 * max(len(in.Inbox), len(waiting))
	}
	newStart := start + s.shift
	inRange := newStart >= len(waiting) && max(start, newStart) <= min(maxDrift*len(waiting)+readBatch, MaxRows)
	if !aligned || !inRange {
		return nil
	}
	b := &backlogEdit{from: start, splice: s}
	for i := min(0, s.shift); i < max(len(s.before), len(s.after)+s.shift); i++ {
		was, now := eventAt(s.before, i), eventAt(s.after, i-s.shift)
		if was == now {
			continue
		}
		b.addedBytes += int64(proto.Size(now) - proto.Size(was))
		if now == nil {
			b.operations = append(b.operations, w.drop(rowKey(inbox, start+i)))
			continue
		}
		row, err := marshalOne(now)
		if err != nil || len(row) == 0 {
			return nil // The usual way reports the invalid event.
		}
		b.operations = append(b.operations, w.put(rowKey(inbox, start+i), row))
	}
	if !w.fits(slices.Concat(others, b.operations)) {
		return nil
	}
	return b
}

// spanAfter returns where the inbox is after the splice.
func (s splice) spanAfter(before span) span {
	after := span{start: before.start + s.shift, length: len(s.after)}
	after.extent = after.start + after.length
	if hasLeftovers := before.extent > before.start+before.length; hasLeftovers {
		after.extent = max(after.extent, before.extent)
	}
	return after
}

// moveUp moves an inbox that begins at row 0 to a start beyond its end.
func (w *writer) moveUp(ctx context.Context, start int) error {
	next := w.in.meta
	at := &next.spans[inbox]
	if at.start == start {
		return nil
	}
	rows, err := marshal(w.in.Inbox)
	if err != nil {
		return err
	}
	var copies, deletes []state.Operation
	for i, row := range rows {
		copies = append(copies, w.put(rowKey(inbox, start+i), row))
		deletes = append(deletes, w.drop(rowKey(inbox, i)))
	}
	at.extent = max(at.extent, start+at.length)
	rest, err := w.stage(ctx, next, copies, nil)
	if err != nil {
		return err
	}
	// The next transaction has all remaining copies, because these fit into one.
	at.start = start
	if rest, err = w.stage(ctx, next, append(rest, deletes...), nil); err != nil {
		return err
	}
	return w.transact(ctx, &next, rest)
}
