package state

import (
	"context"
	"fmt"
	"math"
	"strings"
	"sync"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
)

// Scanner is a driver that reads many keys with their values faster than by KeysLike and BulkGet.
type Scanner interface {
	// Scan calls visit for each key that begins with prefix and ends with suffix, with the part between them. The
	// order is unspecified, and a key may be visited twice. visit must not block, nor keep the value.
	Scan(ctx context.Context, prefix, suffix string, visit func(middle string, value []byte)) error
}

// Indexer is a Scanner that is faster with an index. It keeps the index up to date, unless it is an IndexKeeper.
type Indexer interface {
	// Index creates the index for Scan with these arguments, unless the database has it.
	Index(ctx context.Context, prefix, suffix string) error
}

// IndexKeeper is an Indexer whose database cannot detect by itself which writes affect the index.
type IndexKeeper interface {
	// Indexed returns the metadata that an operation of a transaction needs if it creates or deletes a key for Scan.
	// It is nil if there is no index.
	Indexed() map[string]string
	// Outdate makes the next Scan with these arguments look for keys that were written without that metadata.
	Outdate(ctx context.Context, prefix, suffix string) error
}

// PrefixLister is a driver whose KeysLike supports "%" only at the end of a pattern.
type PrefixLister interface{ ListsByPrefix() }

// actorParallelism is how many keys of actors are read at the same time, in stores without bulk reads.
const actorParallelism = 32

// scanPage is how many keys ScanActors lists at a time, if the driver is not a Scanner.
const scanPage = 1000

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
	s, partition := b.ofActor(open.Component, actorType, id)
	requests := make([]contrib.GetRequest, len(keys))
	for i, key := range keys {
		if key, err = s.driverKey(key); err != nil {
			return nil, err
		}
		requests[i] = contrib.GetRequest{Key: key, Metadata: partition, Options: contrib.GetStateOption{Consistency: contrib.Strong}}
	}
	items, err := s.getAll(ctx, requests)
	for i := range items {
		items[i].Key = keys[i]
		s.sealer.open(actorType, s.prefix, keys[i], &items[i])
	}
	return items, err
}

// getAll returns an item for each request, without its key.
func (s *store) getAll(ctx context.Context, requests []contrib.GetRequest) ([]Item, error) {
	if len(requests) == 0 {
		return nil, nil
	}
	responses, err := s.readAll(ctx, s.getAllOrNone, requests, actorParallelism, math.MaxInt)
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
			items[i] = Item{Data: r.Data, ETag: deref(r.ETag)}
		}
	}
	return items, nil
}

// getAllOrNone is a bulkGet that fails if one key cannot be read.
func (s *store) getAllOrNone(ctx context.Context, part []contrib.GetRequest, o contrib.BulkGetOpts) ([]contrib.BulkGetResponse, error) {
	responses, err := s.driver.BulkGet(ctx, part, o)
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
	if s.lister == nil {
		return ActorsPage{}, s.errNoLister()
	}
	prefix, suffix, size := b.appID+separator+actorType+separator, separator+key, uint32(limit)
	request := contrib.KeysLikeRequest{Pattern: likePrefix(prefix), PageSize: &size}
	if _, limited := s.driver.(PrefixLister); !limited {
		request.Pattern += strings.TrimSuffix(likePrefix(suffix), "%")
	}
	if token != "" {
		request.ContinuationToken = &token
	}
	response, err := outbound.Call(ctx, s.target, opKeys, func(ctx context.Context) (*contrib.KeysLikeResponse, error) {
		return s.lister.KeysLike(ctx, &request)
	})
	if err != nil {
		return ActorsPage{}, errKeys(s.name, err)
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
	items, err := s.getAll(ctx, requests)
	if err != nil {
		return ActorsPage{}, err
	}
	page := ActorsPage{Token: deref(response.ContinuationToken)}
	for i, item := range items {
		s.sealer.open(actorType, prefix+ids[i]+separator, key, &item)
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
	if indexer, ok := open.Component.driver.(Indexer); ok {
		return indexer.Index(ctx, b.appID+separator+actorType+separator, separator+key)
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
	if keeper, ok := open.Component.driver.(IndexKeeper); ok {
		if err := keeper.Outdate(ctx, b.appID+separator+actorType+separator, separator+key); err != nil {
			return errKeys(open.Component.name, err)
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
	if scanner, ok := open.Component.driver.(Scanner); ok {
		_ = b.IndexActors(ctx, actorType, key) // the scan is only slower without it
		s, prefix := open.Component, b.appID+separator+actorType+separator
		return s.scan(ctx, scanner, prefix, separator+key, func(id string, value []byte) {
			item := Item{Data: value}
			s.sealer.open(actorType, prefix+id+separator, key, &item)
			visit(id, item.Data)
		})
	}
	for token := ""; ; {
		page, err := b.ListActors(ctx, actorType, key, scanPage, token)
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

func (s *store) scan(ctx context.Context, scanner Scanner, prefix, suffix string, visit func(string, []byte)) error {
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
	err := outbound.Do(ctx, s.target, opKeys, func(ctx context.Context) error {
		return scanner.Scan(ctx, prefix, suffix, func(middle string, value []byte) {
			mu.Lock()
			defer mu.Unlock()
			if !ended && len(value) > 0 {
				visit(middle, value)
			}
		})
	})
	if err != nil {
		return errKeys(s.name, err)
	}
	return nil
}
