package search

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/daprtest/testhooks"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/storeapi"
)

var _ testhooks.Drainer = (*Block)(nil)

// Drain implements testhooks.Drainer. It deletes the indexes of the stores that "dapr test" has replaced.
func (b *Block) Drain(ctx context.Context) (int, error) {
	return testhooks.DrainStores(b.stores, func(s *store) error {
		if !s.disposable {
			return nil
		}
		return storeapi.DeleteAll(ctx, s.ListIndexes, s.DeleteIndex)
	})
}
