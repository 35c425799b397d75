package record

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

// On a Redis with shards, no transaction can change an instance whose rows have Dapr's keys, because these are in
// different hash slots. So its first write copies the rows to keys with a tag, where no reader looks until one
// transaction marks the metadata as tagged. That metadata also says which old rows are left, so that the next writer
// deletes them if this one is interrupted.

// addTags moves the rows to the keys with the writer's tag, unless they are there.
func (w *writer) addTags(ctx context.Context) error {
	if w.tag != "" && !w.in.meta.tagged {
		if err := w.copyUntagged(ctx); err != nil {
			return err
		}
	}
	if w.in.meta.untagged == [tables]int{} {
		return nil
	}
	return w.deleteUntagged(ctx)
}

func (w *writer) copyUntagged(ctx context.Context) error {
	during := w.in.meta
	next := during
	next.tagged = true
	var keys []string
	for t, at := range during.spans {
		keys = appendKeys(keys, t, at.start, at.start+at.length)
		next.untagged[t] = at.extent
	}
	inTables := len(keys)
	keys = append(keys, during.singleKeys()...)
	items, err := w.readRows(ctx, w.in.ID, false, nil, keys...)
	if err != nil {
		return err
	}
	var rows, singles []state.Operation
	for i, item := range items {
		switch {
		case !found(item):
		case i < inTables:
			rows = append(rows, w.put(keys[i], item.Data))
		default:
			singles = append(singles, w.put(keys[i], item.Data))
		}
	}
	last, err := w.stage(ctx, during, rows, singles)
	if err != nil {
		return err
	}
	return w.transact(ctx, &next, last)
}

// deleteUntagged needs no fence, because no reader of the current metadata looks at these rows.
func (w *writer) deleteUntagged(ctx context.Context) error {
	next := w.in.meta
	var keys []string
	for t, extent := range next.untagged {
		keys = appendKeys(keys, t, 0, extent)
	}
	keys = append(keys, next.singleKeys()...)
	err := each(ctx, len(keys), func(ctx context.Context, i int) error {
		only := state.Operation{Type: remove, SaveRequest: state.SaveRequest{Key: keys[i]}}
		return w.backend.TransactActorKeys(ctx, w.actorType, w.in.ID, []state.Operation{only})
	})
	if err != nil {
		return err
	}
	next.untagged = [tables]int{}
	return w.transact(ctx, &next, nil)
}
