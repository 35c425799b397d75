package state

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/blocks/state/instanceindex"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// InstanceIndex returns the index of the workflow instances that are actors of a type, or nil if the store has none.
// The first call for a store blocks while it creates the index.
func (b *Block) InstanceIndex(ctx context.Context, actorType string) (instanceindex.Index, error) {
	open, err := b.openForActors()
	if err != nil {
		return nil, err
	}
	defer open.Release()
	driver := open.Component.Can.InstanceIndex
	if driver == nil {
		return nil, nil
	}
	// Every commit requests the index, which is cached after the first time. So this does not count as a call to the
	// store.
	index, err := driver.InstanceIndex(ctx, b.appID+store.Separator+actorType+store.Separator)
	if err != nil {
		return nil, stateerr.Keys(open.Component.Name, err)
	}
	if index == nil {
		return nil, nil
	}
	guarded := guardedIndex{index, open.Component}
	if verifier, ok := index.(instanceindex.Verifier); ok {
		return guardedVerifier{guarded, verifier}, nil
	}
	return guarded, nil
}

// guardedIndex applies the policies of a store to the calls of its index. They fail if a reload has closed the store.
type guardedIndex struct {
	index instanceindex.Index
	store *storeComponent
}

func callIndex[T any](ctx context.Context, s *storeComponent, call func(context.Context) (T, error)) (T, error) {
	result, err := outbound.Call(ctx, s.Target, store.OpKeys, call)
	if err != nil {
		return result, stateerr.Keys(s.Name, err)
	}
	return result, nil
}

func (g guardedIndex) Read(ctx context.Context, r instanceindex.Range, limit int) ([]instanceindex.Hit, error) {
	return callIndex(ctx, g.store, func(ctx context.Context) ([]instanceindex.Hit, error) { return g.index.Read(ctx, r, limit) })
}

func (g guardedIndex) Count(ctx context.Context, r instanceindex.Range) (map[int32]int, error) {
	return callIndex(ctx, g.store, func(ctx context.Context) (map[int32]int, error) { return g.index.Count(ctx, r) })
}

func (g guardedIndex) Stale(ctx context.Context) ([]instanceindex.Mark, bool, error) {
	type step struct {
		marks []instanceindex.Mark
		more  bool
	}
	result, err := callIndex(ctx, g.store, func(ctx context.Context) (s step, err error) {
		s.marks, s.more, err = g.index.Stale(ctx)
		return s, err
	})
	return result.marks, result.more, err
}

func (g guardedIndex) Mark(ctx context.Context, ids []string) error {
	_, err := callIndex(ctx, g.store, func(ctx context.Context) (any, error) { return nil, g.index.Mark(ctx, ids) })
	return err
}

func (g guardedIndex) Repair(ctx context.Context, repairs []instanceindex.Repair) error {
	_, err := callIndex(ctx, g.store, func(ctx context.Context) (any, error) { return nil, g.index.Repair(ctx, repairs) })
	return err
}

// guardedVerifier is guardedIndex for an index that can be verified.
type guardedVerifier struct {
	guardedIndex
	verifier instanceindex.Verifier
}

func (g guardedVerifier) Scan(ctx context.Context, cursor uint64) ([]string, uint64, error) {
	type step struct {
		ids  []string
		next uint64
	}
	result, err := callIndex(ctx, g.store, func(ctx context.Context) (s step, err error) {
		s.ids, s.next, err = g.verifier.Scan(ctx, cursor)
		return s, err
	})
	return result.ids, result.next, err
}

func (g guardedVerifier) Differing(ctx context.Context, expected map[string]*instanceindex.Entry) ([]string, error) {
	return callIndex(ctx, g.store, func(ctx context.Context) ([]string, error) { return g.verifier.Differing(ctx, expected) })
}

func (g guardedVerifier) Epoch(ctx context.Context) (int64, bool, error) {
	type epoch struct {
		number   int64
		verified bool
	}
	result, err := callIndex(ctx, g.store, func(ctx context.Context) (e epoch, err error) {
		e.number, e.verified, err = g.verifier.Epoch(ctx)
		return e, err
	})
	return result.number, result.verified, err
}

func (g guardedVerifier) SetVerified(ctx context.Context, epoch int64) error {
	_, err := callIndex(ctx, g.store, func(ctx context.Context) (any, error) { return nil, g.verifier.SetVerified(ctx, epoch) })
	return err
}
