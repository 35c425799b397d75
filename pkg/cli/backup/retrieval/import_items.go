package retrieval

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
)

// The limits of a batch stay well below those of a sidecar, and below what pgvector indexes within the default timeout.
const (
	batchItems = 250
	batchBytes = 1 << 20
	// minBatchItems keeps one large item from slowing the whole import down.
	minBatchItems = 16
)

// batch has the items that wait for their write, and what the import has learned about writing to the store.
type batch struct {
	items []stores.Item
	bytes int
	// lines has the line of each item by its ID, if the input is the user's own file.
	lines map[string]int
	// maxItems shrinks when the sidecar finds a batch too large or too slow.
	maxItems int
	// wait is set once the store has queued a write, whose failure nobody would see.
	wait bool
}

func newBatch() batch { return batch{maxItems: batchItems, lines: make(map[string]int)} }

func (im *importer) addItem(ctx context.Context, item stores.Item, size int) error {
	if im.collection == "" {
		im.progress.add(Counts{Rejected: 1})
		return nil
	}
	b := &im.batch
	// An item that was replaced during the export can be in it twice.
	repeated := slices.ContainsFunc(b.items, func(other stores.Item) bool { return other.ID == item.ID })
	if len(b.items) >= b.maxItems || b.bytes+size > batchBytes || repeated {
		if err := im.flush(ctx); err != nil {
			return err
		}
	}
	b.items = append(b.items, item)
	b.bytes += size
	return nil
}

func (im *importer) flush(ctx context.Context) error {
	defer clear(im.batch.lines)
	items := im.batch.items
	im.batch.items, im.batch.bytes = nil, 0
	if len(items) == 0 {
		return nil
	}
	if err := im.writeOrSplit(ctx, items); err != nil {
		return fmt.Errorf("%s %q: %w", im.store.Kind.Words().Collection, im.collection, err)
	}
	return nil
}

// writeOrSplit halves a batch that fails as a whole, until it fits or has only the item that is to blame.
func (im *importer) writeOrSplit(ctx context.Context, items []stores.Item) error {
	err := im.write(ctx, items)
	switch {
	case len(items) == 1 && stores.IsInvalid(err):
		im.reject(items[0].ID, err)
		return nil
	case len(items) == 1 || !stores.IsInvalid(err) && !stores.IsTooMuch(err):
		return err
	}
	half := (len(items) + 1) / 2
	if stores.IsTooMuch(err) {
		im.batch.maxItems = max(min(im.batch.maxItems, half), minBatchItems)
	}
	for len(items) > 0 {
		part := items[:min(half, im.batch.maxItems, len(items))]
		if err := im.writeOrSplit(ctx, part); err != nil {
			return err
		}
		items = items[len(part):]
	}
	return nil
}

// write counts and reports the items only if it succeeds.
func (im *importer) write(ctx context.Context, items []stores.Item) error {
	existing, err := im.existing(ctx, items)
	if err != nil {
		return err
	}
	missing := slices.DeleteFunc(slices.Clone(items), func(item stores.Item) bool { return existing[item.ID] != nil })
	written, err := im.put(ctx, missing)
	if err != nil {
		return err
	}
	for _, item := range items {
		reason, rejected := written.Rejected[item.ID]
		switch old := existing[item.ID]; {
		case rejected:
			im.reject(item.ID, reason)
		case old == nil:
			im.progress.add(Counts{Done: 1})
		case isSame(item, *old):
			im.progress.add(Counts{Existing: 1})
		default:
			im.reject(item.ID, differs)
		}
	}
	return nil
}

// existing returns the target's items that the import must not replace, by ID.
func (im *importer) existing(ctx context.Context, items []stores.Item) (map[string]*stores.Item, error) {
	if im.overwrite {
		return nil, nil
	}
	ids := make([]string, len(items))
	for i, item := range items {
		ids[i] = item.ID
	}
	found, err := im.store.Get(ctx, im.collection, ids, true)
	byID := make(map[string]*stores.Item, len(found))
	for _, item := range found {
		byID[item.ID] = &item
	}
	return byID, err
}

// put asks to wait only if the store queues writes, because a resiliency policy can forbid a long wait.
func (im *importer) put(ctx context.Context, items []stores.Item) (stores.Written, error) {
	if len(items) == 0 {
		return stores.Written{}, nil
	}
	written, err := im.store.Put(ctx, im.collection, items, im.batch.wait)
	if err == nil && written.Queued && !im.batch.wait {
		im.batch.wait = true
		return im.put(ctx, items)
	}
	return written, err
}

func isSame(a, b stores.Item) bool {
	return slices.Equal(a.Values, b.Values) && bytes.Equal(a.Payload, b.Payload) && isSameObject(a.Content, b.Content) && isSameObject(a.Metadata, b.Metadata)
}

// isSameObject ignores the spelling of JSON, which a store may change. No text is the same as an empty object.
func isSameObject(a, b []byte) bool {
	decode := func(text []byte) any {
		var object map[string]any
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber() // large integers differ beyond the precision of a float
		if len(text) > 0 && decoder.Decode(&object) != nil {
			return text
		}
		if len(object) == 0 {
			return nil
		}
		return object
	}
	return bytes.Equal(a, b) || reflect.DeepEqual(decode(a), decode(b))
}
