package record

import (
	"bytes"
	"context"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

// Amend stores other bytes for the events of a history, and then commits a change that keeps the instance's work,
// alarm, ticket and unpublished events. It needs Options.KeepRaw. It is not atomic, so it is only for an import, during
// which no sidecar runs the instance. Load the instance again before any other use.
func (s *Store) Amend(ctx context.Context, in *Instance, rawHistory [][]byte, c Change) error {
	if len(rawHistory) != len(in.RawHistory) {
		return fmt.Errorf("%w: there are bytes for %d of %d events", ErrInvalid, len(rawHistory), len(in.RawHistory))
	}
	w, err := s.writer(ctx, in)
	if err != nil {
		return err
	}
	if err := w.addTags(ctx); err != nil {
		return err
	}
	before := in.meta
	var rows []state.Operation
	for i, row := range rawHistory {
		if !bytes.Equal(row, in.RawHistory[i]) {
			rows = append(rows, w.put(rowKey(history, before.spans[history].start+i), row))
		}
	}
	if rows, err = w.stage(ctx, before, rows, nil); err != nil {
		return err
	}
	if err := w.transact(ctx, &before, rows); err != nil {
		return err
	}
	c.Working = before.working
	c.Alarm = before.alarm
	c.HeldSince = toTime(before.heldSince)
	c.Ticket = before.ticket
	c.Unpublished = before.unpublished
	return w.commit(ctx, &c)
}
