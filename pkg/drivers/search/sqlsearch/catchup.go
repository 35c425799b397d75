package sqlsearch

import (
	"context"
	"fmt"
	"slices"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/drivers/search/inverted"
)

// selectedAtOnce limits the outdated documents that a database sends beyond the bytes of a budget.
const selectedAtOnce = 16

// budget limits the documents of one transaction. The last one may exceed the bytes.
type budget struct{ documents, bytes int }

var (
	// inline is what a request indexes for others, such as the writes of an older sidecar.
	inline = budget{documents: 100, bytes: 256 << 10}
	// step is what a rebuild indexes at once, while it keeps other writes waiting.
	step = budget{documents: 1000, bytes: 1 << 20}
)

// open returns the inverted index, which is nil if the store has none. current says that it has every document.
func open(ctx context.Context, t Tables) (ix *inverted.Index, current bool, _ error) {
	if t.Info().LegacyOnly {
		return nil, false, nil
	}
	ix, err := load(ctx, t)
	if err != nil || !ix.Backfill.Done {
		return ix, false, err
	}
	changed, err := t.HasChanges(ctx)
	return ix, !changed, err
}

func load(ctx context.Context, t Tables) (*inverted.Index, error) {
	settings, err := t.Info().settings()
	if err != nil {
		return nil, err
	}
	return inverted.Open(ctx, t, settings.analyzer)
}

// Begin starts the inverted index of a new index, in the transaction that creates it.
func Begin(ctx context.Context, t Tables) (err error) {
	if !t.Info().LegacyOnly {
		_, err = catchUp(ctx, t, inline)
	}
	return err
}

// batch has the documents to index again, each once.
type batch struct {
	changed   []string
	seen      map[string]bool
	ids       []string // of the changed documents that exist
	documents []map[string]any
	bytes     int
}

func (b *batch) add(id string, content []byte) error {
	b.bytes += len(content)
	if b.seen[id] {
		return nil
	}
	b.seen[id] = true
	b.changed = append(b.changed, id)
	if content == nil {
		return nil
	}
	fields, err := retrieval.DecodeContent(content)
	if err != nil {
		return fmt.Errorf("the stored document %q is not a JSON object, so delete or replace it: %w", id, err)
	}
	b.ids = append(b.ids, id)
	b.documents = append(b.documents, fields)
	return nil
}

// catchUp indexes the changed documents, and then some of those that are older than the inverted index or outdated.
// It reports whether it has found nothing more. All progress is in the database, so any sidecar can continue.
func catchUp(ctx context.Context, t Tables, limit budget) (current bool, _ error) {
	ix, err := load(ctx, t)
	if err != nil {
		return false, err
	}
	if ix.Backfill == (inverted.Backfill{}) {
		if err := t.Watch(ctx); err != nil {
			return false, err
		}
	}
	b := batch{changed: []string{}, seen: make(map[string]bool), ids: []string{}} // a nil list would be null in JSON
	var notes []int64
	current = true
	err = t.Changes(ctx, limit.documents+1, limit.bytes, func(row Row) error {
		if len(notes) == limit.documents || b.bytes >= limit.bytes {
			current = false
			return errEnough
		}
		var number int64
		var id string
		var content []byte
		if err := row.Scan(&number, &id, &content); err != nil {
			return err
		}
		notes = append(notes, number)
		return b.add(id, content)
	})
	if err := ignoreEnough(err); err != nil {
		return false, err
	}
	if current && !ix.Backfill.Done {
		older, next, err := list(ctx, t, ix.Backfill.Cursor, limit)
		if err != nil {
			return false, err
		}
		for _, d := range older {
			if err := b.add(d.ID, d.Content); err != nil {
				return false, err
			}
		}
		current = next == ""
		ix.Backfill = inverted.Backfill{Cursor: next, Done: current}
	} else if len(notes) == 0 && !ix.IsOutdated() {
		return true, nil
	}
	if current && ix.IsOutdated() {
		if current, err = b.addOutdated(ctx, t, ix, limit); err != nil {
			return false, err
		}
	}
	return current, b.apply(ctx, t, ix, notes)
}

// addOutdated adds documents that an older sidecar has indexed, and reports whether those were the last.
func (b *batch) addOutdated(ctx context.Context, t Tables, ix *inverted.Index, limit budget) (done bool, _ error) {
	slots, err := ix.Outdated(ctx, limit.documents)
	if err != nil {
		return false, err
	}
	for some := range slices.Chunk(slots, selectedAtOnce) {
		var r reader
		err := t.Select(ctx, Selection{Slots: some, Limit: len(some)}, func(row Row) error {
			if b.bytes >= limit.bytes {
				return errEnough
			}
			d, err := r.scan(row, new(float64))
			if err != nil {
				return err
			}
			return b.add(d.ID, d.Content)
		})
		if err != nil {
			return false, ignoreEnough(err)
		}
	}
	if len(slots) == limit.documents {
		return false, nil
	}
	ix.MarkRevised()
	return true, nil
}

func (b *batch) apply(ctx context.Context, t Tables, ix *inverted.Index, notes []int64) error {
	slots, err := t.Release(ctx, b.changed)
	if err != nil {
		return err
	}
	if err := t.Assign(ctx, b.ids, ix.NextSlot); err != nil {
		return err
	}
	if err := ix.Update(ctx, slots, b.documents); err != nil {
		return err
	}
	return t.Forget(ctx, notes)
}
