package state

import (
	"context"
	"time"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/stateexpiry"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// defaultParallelism is how many keys of a batch a driver may read or write at the same time, if it sends them
// one by one.
const defaultParallelism = 10

// maxBulkSize limits the size of all values in a bulk response, in bytes. A request can
// name the same large value many times.
const maxBulkSize = 64 << 20

// GetRequest reads the value of a key.
type GetRequest struct {
	Key string
	// Consistency is "eventual", "strong" or "", which means the store's default.
	Consistency string
	// Metadata is passed to the driver.
	Metadata map[string]string
}

// Item is a key with its value.
type Item struct {
	Key string
	// Data is the value. It is empty if the key has no value. The caller must not
	// change it, because it can belong to the driver.
	Data []byte
	// ETag is the value's version. It is empty if the store has no versions.
	ETag string
	// Metadata comes from the store, such as ttlExpireTime. It can be nil.
	Metadata map[string]string
	// Err says why the item could not be read. Only bulk reads and queries set it.
	Err string
}

// Get reads one key. If the key has no value, the item's Data is empty.
func (b *Block) Get(ctx context.Context, storeName string, r GetRequest) (Item, error) {
	b.spelling.Check(r.Metadata)
	open, err := b.open(storeName)
	if err != nil {
		return Item{}, err
	}
	defer open.Release()
	item, err := open.Component.get(ctx, r)
	if b.hooks != nil && r.Metadata[stateexpiry.AskKey] != "" { // the request comes from a CLI command, which shows virtual time
		if at, failure := time.Parse(time.RFC3339, item.Metadata[contrib.GetRespMetaKeyTTLExpireTime]); failure == nil {
			item.Metadata[contrib.GetRespMetaKeyTTLExpireTime] = b.hooks.Now().Add(time.Until(at)).Round(time.Second).UTC().Format(time.RFC3339)
		}
	}
	return item, err
}

func (s *store) get(ctx context.Context, r GetRequest) (Item, error) {
	key, err := s.keyToRead(r.Key)
	if err != nil {
		return Item{}, err
	}

	got, err := outbound.Call(ctx, s.target, opGet, func(ctx context.Context) (*contrib.GetResponse, error) {
		return s.driver.Get(ctx, &contrib.GetRequest{
			Key:      key,
			Metadata: r.Metadata,
			Options:  contrib.GetStateOption{Consistency: r.Consistency},
		})
	})
	if err != nil {
		return Item{}, errGet(s.name, r.Key, err)
	}
	if got == nil {
		return Item{Key: r.Key}, nil
	}
	item := Item{Key: r.Key, Data: got.Data, ETag: deref(got.ETag), Metadata: got.Metadata}
	if item.Data, err = s.decrypt(item.Data); err != nil {
		return Item{}, errGet(s.name, r.Key, err)
	}
	return item, nil
}

// keyToRead is driverKey for a read. An app can look up an empty key as any other, and a transaction can write it.
func (s *store) keyToRead(key string) (string, error) {
	if key == "" && s.prefix != "" {
		return s.prefix, s.checkKey(s.prefix)
	}
	return s.driverKey(key)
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
		key, err := s.keyToRead(k)
		if err != nil {
			return nil, err
		}
		if _, requested := position[key]; !requested {
			position[key] = len(requests)
			requests = append(requests, contrib.GetRequest{Key: key, Metadata: metadata})
		}
	}
	// Encrypted values are a third larger than those of the response.
	responses, err := s.readAll(ctx, s.driver.BulkGet, requests, parallelism, 2*maxBulkSize)
	if err != nil {
		return nil, err
	}

	found := make([]Item, len(requests))
	for _, r := range responses {
		i, requested := position[r.Key]
		if !requested {
			continue
		}
		item := Item{Data: r.Data, ETag: deref(r.ETag), Metadata: r.Metadata, Err: s.target.Secrets.Text(r.Error)}
		if item.Data, err = s.decrypt(item.Data); err != nil {
			item = Item{Err: err.Error()}
		}
		found[i] = item
	}
	items := make([]Item, len(keys))
	size := 0
	for i, k := range keys {
		items[i] = found[position[s.prefix+k]]
		items[i].Key = k
		if size += len(items[i].Data); size > maxBulkSize {
			return nil, errBulkSize(s.name)
		}
	}
	return items, nil
}

// decrypt returns the app's value for a value in the store.
func (s *store) decrypt(stored []byte) ([]byte, error) {
	if s.cipher == nil || len(stored) == 0 {
		return stored, nil
	}
	value, _, err := s.cipher.decrypt(stored)
	return value, err
}

func deref(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
