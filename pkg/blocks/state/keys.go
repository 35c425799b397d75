package state

import (
	"context"
	"slices"

	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
)

// Keys lists the app's keys. It fails if the store cannot list keys. Keys that are written or
// deleted between two pages may be missing.
func (b *Block) Keys(ctx context.Context, storeName string, r KeysRequest) (KeysPage, error) {
	open, err := b.open(storeName)
	if err != nil {
		return KeysPage{}, err
	}
	defer open.Release()
	page, err := open.Component.KeysOnDemand(ctx, r)
	if err != nil {
		return KeysPage{}, err
	}
	page.Keys, err = b.withoutMarkers(ctx, storeName, page.Keys)
	return page, err
}

// withoutMarkers removes the keys of outboxes from a list of the app's keys.
func (b *Block) withoutMarkers(ctx context.Context, storeName string, keys []string) ([]string, error) {
	suspects := slices.DeleteFunc(slices.Clone(keys), func(key string) bool { return !store.LooksLikeMarker(key) })
	items, err := b.BulkGet(ctx, storeName, suspects, 0, nil)
	if err != nil {
		return nil, err
	}
	hidden := make(map[string]bool, len(items))
	for _, item := range items {
		hidden[item.Key] = store.IsMarker(item) || len(item.Data) == 0 // most markers are deleted at once
	}
	return slices.DeleteFunc(keys, func(key string) bool { return hidden[key] }), nil
}
