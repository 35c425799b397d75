package state

import (
	"context"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
)

// DeleteRequest removes the value of a key.
type DeleteRequest struct {
	Key string
	Condition
}

// Save writes values. If one write fails, the others can still succeed. If a key is in several requests, it
// gets the last value.
func (b *Block) Save(ctx context.Context, storeName string, requests []SaveRequest) error {
	for i := range requests {
		b.spelling.Check(requests[i].Metadata)
	}
	open, err := b.open(storeName)
	if err != nil {
		return err
	}
	defer open.Release()
	return open.Component.Save(ctx, requests)
}

// Delete removes one key. If the key has no value, Delete fails only if the request
// has an ETag.
func (b *Block) Delete(ctx context.Context, storeName string, r DeleteRequest) error {
	b.spelling.Check(r.Metadata)
	open, err := b.open(storeName)
	if err != nil {
		return err
	}
	defer open.Release()
	s := open.Component

	key, err := s.DriverKey(r.Key)
	if err != nil {
		return err
	}
	if err := s.CheckETag(&r.Condition); err != nil {
		return err
	}
	request, err := store.DriverDelete(key, &r.Condition)
	if err != nil {
		return stateerr.Delete(s.Name, r.Key, err)
	}
	err = store.DoWrite(ctx, s.Target, store.OpDelete, func(ctx context.Context) error { return s.Driver.Delete(ctx, &request) })
	if err != nil {
		return stateerr.Delete(s.Name, r.Key, err)
	}
	return nil
}

// DeleteBulk removes keys. If one delete fails, the others can still succeed.
func (b *Block) DeleteBulk(ctx context.Context, storeName string, requests []DeleteRequest) error {
	for i := range requests {
		b.spelling.Check(requests[i].Metadata)
	}
	open, err := b.open(storeName)
	if err != nil {
		return err
	}
	defer open.Release()
	s := open.Component
	if len(requests) == 0 {
		return nil
	}

	deletes := make([]contrib.DeleteRequest, len(requests))
	for i := range requests {
		key, err := s.DriverKey(requests[i].Key)
		if err != nil {
			return err
		}
		if err := s.CheckETag(&requests[i].Condition); err != nil {
			return err
		}
		if deletes[i], err = store.DriverDelete(key, &requests[i].Condition); err != nil {
			return stateerr.DeleteBulk(s.Name, err)
		}
	}
	_, err = store.WriteAll(ctx, s.Store, store.OpBulkDelete, deletes, func(ctx context.Context, deletes []contrib.DeleteRequest) error {
		return s.Driver.BulkDelete(ctx, deletes, contrib.BulkStoreOpts{Parallelism: store.DefaultParallelism})
	})
	if err != nil {
		return stateerr.DeleteBulk(s.Name, err)
	}
	return nil
}

// Transact executes all operations or none. It fails if the store does not support
// transactions. If the store has an outbox, the saved values are also published.
func (b *Block) Transact(ctx context.Context, storeName string, operations []Operation, metadata map[string]string) error {
	b.spelling.Check(metadata)
	for i := range operations {
		b.spelling.Check(operations[i].Metadata)
	}
	open, err := b.open(storeName)
	if err != nil {
		return err
	}
	defer open.Release()
	operations = store.InheritTTL(operations, metadata)
	if open.Component.outbox != nil {
		return b.transactAndPublish(ctx, open.Component, operations, metadata)
	}
	return open.Component.Transact(ctx, operations, metadata)
}
