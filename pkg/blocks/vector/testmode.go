package vector

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
)

var _ testapi.Drainer = (*Block)(nil)

// Drain implements testapi.Drainer. It empties the collections of the stores that "dapr test" has replaced.
func (b *Block) Drain(ctx context.Context) (int, error) {
	return testhooks.DrainStores(b.stores, func(s *store) error {
		if !s.disposable {
			return nil
		}
		return s.reset.Empty(ctx, resettable{s.Driver})
	})
}

// create is the driver's CreateCollection, which also succeeds for a collection that a reset has kept.
func (s *store) create(ctx context.Context, name string, shape Shape, settings map[string]string) error {
	create := func() error { return s.CreateCollection(ctx, name, shape, settings) }
	if !s.disposable {
		return create()
	}
	return s.reset.Create(ctx, resettable{s.Driver}, name, create, func() (uint64, bool, error) {
		info, err := s.GetCollection(ctx, name)
		return info.Records, info.Shape == shape, err
	})
}

type resettable struct{ driver Driver }

// Names implements retrieval.Resettable.
func (r resettable) Names(ctx context.Context) ([]string, error) {
	return r.driver.ListCollections(ctx)
}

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
	return r.driver.DeleteCollection(ctx, name)
}
