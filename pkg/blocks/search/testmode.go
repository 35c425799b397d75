package search

import (
	"context"
	"maps"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
)

var _ testapi.Drainer = (*Block)(nil)

// Drain implements testapi.Drainer. It empties the indexes of the stores that "dapr test" has replaced.
func (b *Block) Drain(ctx context.Context) (int, error) {
	return testhooks.DrainStores(b.stores, func(s *store) error {
		if !s.disposable {
			return nil
		}
		return s.reset.Empty(ctx, resettable{s.Driver})
	})
}

// create is the driver's CreateIndex, which also succeeds for an index that a reset has kept.
func (s *store) create(ctx context.Context, name string, settings map[string]string) error {
	create := func() error { return s.CreateIndex(ctx, name, settings) }
	if !s.disposable {
		return create()
	}
	return s.reset.Create(ctx, resettable{s.Driver}, name, create, func() (uint64, bool, error) {
		index, err := s.GetIndex(ctx, name)
		wanted := onlySettings(settings) // without any, the caller only makes sure that the index exists
		return index.Documents, len(wanted) == 0 || maps.Equal(onlySettings(index.Properties), wanted), err
	})
}

// onlySettings leaves out the empty properties, and those that describe the state of an index.
func onlySettings(properties map[string]string) map[string]string {
	settings := maps.Clone(properties)
	maps.DeleteFunc(settings, func(name, value string) bool { return value == "" || strings.HasPrefix(name, "dapr.") })
	return settings
}

type resettable struct{ driver Driver }

// Names implements retrieval.Resettable.
func (r resettable) Names(ctx context.Context) ([]string, error) { return r.driver.ListIndexes(ctx) }

// IDs implements retrieval.Resettable.
func (r resettable) IDs(ctx context.Context, name, cursor string, limit int) (ids []string, next string, err error) {
	items, next, err := r.driver.List(ctx, name, cursor, limit)
	for _, item := range items {
		ids = append(ids, item.ID)
	}
	return ids, next, err
}

// DeleteIDs implements retrieval.Resettable.
func (r resettable) DeleteIDs(ctx context.Context, name string, ids []string) error {
	_, err := r.driver.Delete(ctx, name, ids, retrieval.Write{})
	return err
}

// Drop implements retrieval.Resettable.
func (r resettable) Drop(ctx context.Context, name string) error {
	return r.driver.DeleteIndex(ctx, name)
}
