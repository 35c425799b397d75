package state

import (
	"context"
	"time"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// Get reads one key. If the key has no value, the item's Data is empty.
func (b *Block) Get(ctx context.Context, storeName string, r GetRequest) (Item, error) {
	b.spelling.Check(r.Metadata)
	open, err := b.open(storeName)
	if err != nil {
		return Item{}, err
	}
	defer open.Release()
	item, err := open.Component.Get(ctx, r)
	if b.hooks != nil && r.Metadata[stateapi.AskExpiryKey] != "" { // the request comes from a CLI command, which shows virtual time
		if at, failure := time.Parse(time.RFC3339, item.Metadata[contrib.GetRespMetaKeyTTLExpireTime]); failure == nil {
			item.Metadata[contrib.GetRespMetaKeyTTLExpireTime] = b.hooks.Now().Add(time.Until(at)).Round(time.Second).UTC().Format(time.RFC3339)
		}
	}
	return item, err
}

// BulkGet reads keys and returns their items in the same order. If one key cannot be
// read, its item has an Err. Stores without bulk reads read parallelism keys at the
// same time, or as many as their driver allows if parallelism is below 1.
func (b *Block) BulkGet(ctx context.Context, storeName string, keys []string, parallelism int, metadata map[string]string) ([]Item, error) {
	b.spelling.Check(metadata)
	open, err := b.open(storeName)
	if err != nil {
		return nil, err
	}
	defer open.Release()
	s := open.Component
	if len(keys) == 0 {
		return []Item{}, nil
	}

	// Drivers return keys in any order, and some return a repeated key only once.
	position := make(map[string]int, len(keys))
	requests := make([]contrib.GetRequest, 0, len(keys))
	for _, k := range keys {
		key, err := s.KeyToRead(k)
		if err != nil {
			return nil, err
		}
		if _, requested := position[key]; !requested {
			position[key] = len(requests)
			requests = append(requests, contrib.GetRequest{Key: key, Metadata: metadata})
		}
	}
	sizeOf := outbound.Sum(func(r contrib.BulkGetResponse) int { return len(r.Data) })
	responses, err := outbound.ReadWhole(ctx, s.Target, sizeOf, func() ([]contrib.BulkGetResponse, error) {
		// Encrypted values are a third larger than those of the response.
		return s.ReadAll(ctx, s.Driver.BulkGet, requests, parallelism, 2*store.MaxBulkSize)
	})
	if err != nil {
		return nil, err
	}

	found := make([]Item, len(requests))
	for _, r := range responses {
		i, requested := position[r.Key]
		if !requested {
			continue
		}
		item := Item{Data: r.Data, ETag: store.Deref(r.ETag), Metadata: r.Metadata, Err: s.Target.Secrets.Text(r.Error)}
		if item.Data, err = s.Decrypt(item.Data); err != nil {
			item = Item{Err: err.Error()}
		}
		found[i] = item
	}
	items := make([]Item, len(keys))
	size := 0
	for i, k := range keys {
		items[i] = found[position[s.Prefix+k]]
		items[i].Key = k
		if size += len(items[i].Data); size > store.MaxBulkSize {
			return nil, stateerr.BulkSize(s.Name, store.MaxBulkSize)
		}
	}
	return items, nil
}
