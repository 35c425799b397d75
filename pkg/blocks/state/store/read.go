package store

import (
	"context"
	"fmt"
	"math"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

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

func valueSize(r *contrib.GetResponse) int {
	if r == nil {
		return 0
	}
	return len(r.Data)
}

// Get reads and decrypts one key. If the key has no value, the item's Data is empty.
func (s *Store) Get(ctx context.Context, r GetRequest) (Item, error) {
	key, err := s.KeyToRead(r.Key)
	if err != nil {
		return Item{}, err
	}

	got, err := outbound.Read(ctx, s.Target, OpGet, valueSize, func(ctx context.Context) (*contrib.GetResponse, error) {
		return s.Driver.Get(ctx, &contrib.GetRequest{
			Key:      key,
			Metadata: r.Metadata,
			Options:  contrib.GetStateOption{Consistency: r.Consistency},
		})
	})
	if err != nil {
		return Item{}, stateerr.Get(s.Name, r.Key, err)
	}
	if got == nil {
		return Item{Key: r.Key}, nil
	}
	item := Item{Key: r.Key, Data: got.Data, ETag: Deref(got.ETag), Metadata: got.Metadata}
	if item.Data, err = s.Decrypt(item.Data); err != nil {
		return Item{}, stateerr.Get(s.Name, r.Key, err)
	}
	return item, nil
}

// KeyToRead is DriverKey for a read. An app can look up an empty key as any other, and a transaction can write it.
func (s *Store) KeyToRead(key string) (string, error) {
	if key == "" && s.Prefix != "" {
		return s.Prefix, s.checkKey(s.Prefix)
	}
	return s.DriverKey(key)
}

// Decrypt returns the app's value for a value in the store.
func (s *Store) Decrypt(stored []byte) ([]byte, error) {
	if s.Cipher == nil || len(stored) == 0 {
		return stored, nil
	}
	value, _, err := s.Cipher.Decrypt(stored)
	return value, err
}

// Deref returns the text, or "" for nil.
func Deref(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// actorParallelism is how many keys of actors are read at the same time, in stores without bulk reads.
const actorParallelism = 32

// GetAll returns an item for each request, without its key.
func (s *Store) GetAll(ctx context.Context, requests []contrib.GetRequest) ([]Item, error) {
	if len(requests) == 0 {
		return nil, nil
	}
	responses, err := s.ReadAll(ctx, s.getAllOrNone, requests, actorParallelism, math.MaxInt)
	if err != nil {
		return nil, err
	}
	position := make(map[string]int, len(requests))
	for i := range requests {
		position[requests[i].Key] = i
	}
	items := make([]Item, len(requests))
	for _, r := range responses {
		if i, requested := position[r.Key]; requested {
			items[i] = Item{Data: r.Data, ETag: Deref(r.ETag)}
		}
	}
	return items, nil
}

// getAllOrNone is a bulkGet that fails if one key cannot be read.
func (s *Store) getAllOrNone(ctx context.Context, part []contrib.GetRequest, o contrib.BulkGetOpts) ([]contrib.BulkGetResponse, error) {
	responses, err := s.Driver.BulkGet(ctx, part, o)
	if err != nil {
		return nil, err
	}
	for _, r := range responses {
		if r.Error != "" {
			return nil, fmt.Errorf("key %s: %s", r.Key, r.Error)
		}
	}
	return responses, ctx.Err() // some drivers report the keys that timed out as missing
}
