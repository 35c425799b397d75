package state

import (
	"context"
	"strings"
	"sync"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// GetActorKeys reads different keys of an actor with strong consistency, and returns their items in the same order.
// It fails if one cannot be read. The items need not be from the same moment. An item that cannot be decrypted has an
// Err, and its Data is what the store has.
func (b *Block) GetActorKeys(ctx context.Context, actorType, id string, keys []string) (_ []Item, err error) {
	defer func() { b.actorCalls.note(err) }()
	open, err := b.openForActors()
	if err != nil {
		return nil, err
	}
	defer open.Release()
	s, partition := open.Component.OfActor(actorType, id)
	requests := make([]contrib.GetRequest, len(keys))
	for i, key := range keys {
		if requests[i], err = strongRead(s, partition, key); err != nil {
			return nil, err
		}
	}
	items, err := s.GetAll(ctx, requests)
	for i := range items {
		items[i].Key = keys[i]
		s.Sealer.Open(actorType, s.Prefix, keys[i], &items[i])
	}
	return items, err
}

// GetKeyOfActors is GetActorKeys for one key of different actors.
func (b *Block) GetKeyOfActors(ctx context.Context, actorType string, ids []string, key string) (_ []Item, err error) {
	defer func() { b.actorCalls.note(err) }()
	open, err := b.openForActors()
	if err != nil {
		return nil, err
	}
	defer open.Release()
	requests := make([]contrib.GetRequest, len(ids))
	prefixes := make([]string, len(ids))
	for i, id := range ids {
		s, partition := open.Component.OfActor(actorType, id)
		prefixes[i] = s.Prefix
		if requests[i], err = strongRead(s, partition, key); err != nil {
			return nil, err
		}
	}
	items, err := open.Component.GetAll(ctx, requests)
	for i := range items {
		items[i].Key = key
		open.Component.Sealer.Open(actorType, prefixes[i], key, &items[i])
	}
	return items, err
}

// strongRead returns the request for a key in the view and the partition of one actor.
func strongRead(s *store.Store, partition map[string]string, key string) (contrib.GetRequest, error) {
	key, err := s.DriverKey(key)
	return contrib.GetRequest{Key: key, Metadata: partition, Options: contrib.GetStateOption{Consistency: contrib.Strong}}, err
}

// ActorsPage has actors in the store's own order.
type ActorsPage struct {
	// Items have the ID of an actor as their Key, and the value of the key that was requested.
	Items []Item
	// Token is for the next page. It is empty on the last page. A page without items can have one.
	Token string
}

// ListActors lists about limit actors of a type that have a value for the key. token is empty for the first page. It
// fails if the store cannot list keys.
func (b *Block) ListActors(ctx context.Context, actorType, key string, limit int, token string) (ActorsPage, error) {
	open, err := b.openForActors()
	if err != nil {
		return ActorsPage{}, err
	}
	defer open.Release()
	s := open.Component
	if s.Can.Lister == nil {
		return ActorsPage{}, s.NoListerError()
	}
	prefix, suffix, size := b.appID+store.Separator+actorType+store.Separator, store.Separator+key, uint32(limit)
	request := contrib.KeysLikeRequest{Pattern: store.LikePrefix(prefix), PageSize: &size}
	if !s.Can.ListsByPrefix {
		request.Pattern += strings.TrimSuffix(store.LikePrefix(suffix), "%")
	}
	if token != "" {
		request.ContinuationToken = &token
	}
	response, err := outbound.Call(ctx, s.Target, store.OpKeys, func(ctx context.Context) (*contrib.KeysLikeResponse, error) {
		return s.Can.Lister.KeysLike(ctx, &request)
	})
	if err != nil {
		return ActorsPage{}, stateerr.Keys(s.Name, err)
	}
	var (
		ids       []string
		requests  []contrib.GetRequest
		requested = make(map[string]bool)
	)
	for _, stored := range response.Keys {
		rest, starts := strings.CutPrefix(stored, prefix) // some databases ignore the case of letters
		if id, ends := strings.CutSuffix(rest, suffix); starts && ends && !requested[id] {
			ids, requested[id] = append(ids, id), true
			requests = append(requests, contrib.GetRequest{
				Key: stored, Metadata: map[string]string{"partitionKey": prefix + id}, Options: contrib.GetStateOption{Consistency: contrib.Strong},
			})
		}
	}
	items, err := s.GetAll(ctx, requests)
	if err != nil {
		return ActorsPage{}, err
	}
	page := ActorsPage{Token: store.Deref(response.ContinuationToken)}
	for i, item := range items {
		s.Sealer.Open(actorType, prefix+ids[i]+store.Separator, key, &item)
		if item.Key = ids[i]; len(item.Data) > 0 {
			page.Items = append(page.Items, item)
		}
	}
	return page, nil
}

// IndexActors prepares the store for ScanActors with these arguments, which does that too. It takes as long as a scan
// without an index the first time, and does nothing in stores that need no index.
func (b *Block) IndexActors(ctx context.Context, actorType, key string) error {
	open, err := b.openForActors()
	if err != nil {
		return err
	}
	defer open.Release()
	if indexer := open.Component.Can.Indexer; indexer != nil {
		return indexer.Index(ctx, b.appID+store.Separator+actorType+store.Separator, store.Separator+key)
	}
	return nil
}

// ReindexActors makes the next ScanActors with these arguments find the actors that other programs have written too.
// Only the store of an IndexKeeper can miss them.
func (b *Block) ReindexActors(ctx context.Context, actorType, key string) error {
	open, err := b.openForActors()
	if err != nil {
		return err
	}
	defer open.Release()
	if keeper := open.Component.Can.IndexKeeper; keeper != nil {
		if err := keeper.Outdate(ctx, b.appID+store.Separator+actorType+store.Separator, store.Separator+key); err != nil {
			return stateerr.Keys(open.Component.Name, err)
		}
	}
	return nil
}

// ScanActors calls visit for each actor of a type that has a value for the key, one call at a time. The order is
// unspecified, and an actor may be visited twice. visit must not block, nor keep the value. It fails if the store
// cannot list keys.
func (b *Block) ScanActors(ctx context.Context, actorType, key string, visit func(id string, value []byte)) error {
	open, err := b.openForActors()
	if err != nil {
		return err
	}
	defer open.Release()
	if scanner := open.Component.Can.Scanner; scanner != nil {
		_ = b.IndexActors(ctx, actorType, key) // the scan is only slower without it
		s, prefix := open.Component, b.appID+store.Separator+actorType+store.Separator
		return s.scan(ctx, scanner, prefix, store.Separator+key, func(id string, value []byte) {
			item := Item{Data: value}
			s.Sealer.Open(actorType, prefix+id+store.Separator, key, &item)
			visit(id, item.Data)
		})
	}
	for token := ""; ; {
		page, err := b.ListActors(ctx, actorType, key, store.ScanPage, token)
		if err != nil {
			return err
		}
		for _, item := range page.Items {
			visit(item.Key, item.Data)
		}
		if token = page.Token; token == "" {
			return nil
		}
	}
}

func (s *storeComponent) scan(ctx context.Context, scanner driver.Scanner, prefix, suffix string, visit func(string, []byte)) error {
	// An attempt that timed out can still run during the next one, and after the last.
	var (
		mu    sync.Mutex
		ended bool
	)
	defer func() {
		mu.Lock()
		defer mu.Unlock()
		ended = true
	}()
	err := outbound.Do(ctx, s.Target, store.OpKeys, func(ctx context.Context) error {
		return scanner.Scan(ctx, prefix, suffix, func(middle string, value []byte) {
			mu.Lock()
			defer mu.Unlock()
			if !ended && len(value) > 0 {
				visit(middle, value)
			}
		})
	})
	if err != nil {
		return stateerr.Keys(s.Name, err)
	}
	return nil
}
