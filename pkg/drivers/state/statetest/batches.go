package statetest

import (
	"fmt"
	"testing"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// RunBatches tests that a bulk request of 500 entries takes at most limit round trips, and that each entry keeps its
// own result. roundTrips counts those of a function, as servers.Cable does. The store must have etags.
func RunBatches(t *testing.T, spec component.Spec, roundTrips func(func()) int, limit int) {
	t.Helper()
	const count, wrong = 500, 250
	s := suite{block: newBlock(t), spec: spec, store: spec.Name}
	s.open(t, spec)
	keys := make([]string, count)
	for i := range keys {
		keys[i] = fmt.Sprint("batch-", i)
	}
	counted := func(what string, request func() error) (err error) {
		t.Helper()
		if made := roundTrips(func() { err = request() }); made < 1 || made > limit {
			t.Errorf("%s takes %d round trips for %d entries, want 1 to %d", what, made, count, limit)
		}
		return err
	}
	get := func() (items []state.Item) {
		t.Helper()
		noError(t, counted("a get", func() (err error) {
			items, err = s.block.BulkGet(t.Context(), s.store, keys, 0, nil)
			return err
		}))
		return items
	}
	save := func(offset int, condition func(i int) state.Condition) error {
		t.Helper()
		saves := make([]state.SaveRequest, count)
		for i, key := range keys {
			saves[i] = saveJSON(key, fmt.Sprint(offset+i), condition(i))
		}
		return counted("a save", func() error { return s.block.Save(t.Context(), s.store, saves) })
	}
	remove := func(condition func(i int) state.Condition) error {
		t.Helper()
		deletes := make([]state.DeleteRequest, count)
		for i, key := range keys {
			deletes[i] = state.DeleteRequest{Key: key, Condition: condition(i)}
		}
		return counted("a delete", func() error { return s.block.DeleteBulk(t.Context(), s.store, deletes) })
	}
	none := func(int) state.Condition { return state.Condition{} }
	oneStale := func(items []state.Item) func(int) state.Condition {
		return func(i int) state.Condition {
			if i == wrong {
				return state.Condition{ETag: stale(items[i].ETag)}
			}
			if i%50 == 0 { // the batches of some servers have no conditions
				return state.Condition{ETag: items[i].ETag}
			}
			return state.Condition{}
		}
	}

	s.save(t, keys[0], `0`) // the store connects
	noError(t, save(0, none))
	items := get()
	for i, item := range items {
		wantJSON(t, item.Data, fmt.Sprint(i))
	}

	conflict(t, save(count, oneStale(items)))
	items = get()
	for i, item := range items {
		if i != wrong {
			wantJSON(t, item.Data, fmt.Sprint(count+i))
		}
	}

	conflict(t, remove(oneStale(items)))
	items = get()
	wantJSON(t, items[wrong].Data, fmt.Sprint(wrong))
	for i, item := range items {
		if i != wrong {
			wantMissing(t, item)
		}
	}
	noError(t, remove(none))
	wantMissing(t, s.get(t, keys[wrong]))
}
