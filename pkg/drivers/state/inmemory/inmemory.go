// Package inmemory keeps state in memory. Unlike the driver of the library that it uses, it can always be
// closed, it keeps JSON as it is, its writes do not see expired values, and it lists keys with line breaks.
package inmemory

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/in-memory"
	"github.com/dapr/kit/logger"
)

type store struct{ *library.InMemoryStore }

// New returns an empty store.
func New(l logger.Logger) state.Store {
	return store{library.NewInMemoryStateStore(l).(*library.InMemoryStore)}
}

// The library gets keys without line breaks, because no pattern of its KeysLike matches one.
var (
	escaper   = strings.NewReplacer("\x00", "\x00\x00", "\n", "\x00n")
	unescaper = strings.NewReplacer("\x00\x00", "\x00", "\x00n", "\n")
)

// Get implements state.Store.
func (s store) Get(ctx context.Context, r *state.GetRequest) (*state.GetResponse, error) {
	return s.InMemoryStore.Get(ctx, &state.GetRequest{Key: escaper.Replace(r.Key)})
}

// BulkGet implements state.BulkStore.
func (s store) BulkGet(ctx context.Context, r []state.GetRequest, o state.BulkGetOpts) ([]state.BulkGetResponse, error) {
	r = slices.Clone(r)
	for i := range r {
		r[i].Key = escaper.Replace(r[i].Key)
	}
	found, err := s.InMemoryStore.BulkGet(ctx, r, o)
	for i := range found {
		found[i].Key = unescaper.Replace(found[i].Key)
	}
	return found, err
}

// KeysLike implements state.KeysLiker.
func (s store) KeysLike(ctx context.Context, r *state.KeysLikeRequest) (*state.KeysLikeResponse, error) {
	escaped := *r
	escaped.Pattern = escaper.Replace(r.Pattern)
	found, err := s.InMemoryStore.KeysLike(ctx, &escaped)
	if err != nil {
		return nil, err
	}
	for i, key := range found.Keys {
		found.Keys[i] = unescaper.Replace(key)
	}
	return found, nil
}

// Set implements state.Store.
func (s store) Set(ctx context.Context, r *state.SetRequest) error {
	set := s.set(ctx, *r)
	return s.InMemoryStore.Set(ctx, &set)
}

// Delete implements state.Store.
func (s store) Delete(ctx context.Context, r *state.DeleteRequest) error {
	remove := s.remove(ctx, *r)
	return s.InMemoryStore.Delete(ctx, &remove)
}

// BulkSet implements state.BulkStore.
func (s store) BulkSet(ctx context.Context, r []state.SetRequest, o state.BulkStoreOpts) error {
	return state.DoBulkSetDelete(ctx, r, s.Set, o)
}

// BulkDelete implements state.BulkStore.
func (s store) BulkDelete(ctx context.Context, r []state.DeleteRequest, o state.BulkStoreOpts) error {
	return state.DoBulkSetDelete(ctx, r, s.Delete, o)
}

// Multi implements state.TransactionalStore.
func (s store) Multi(ctx context.Context, r *state.TransactionalStateRequest) error {
	operations := slices.Clone(r.Operations)
	for i, o := range operations {
		switch o := o.(type) {
		case state.SetRequest:
			operations[i] = s.set(ctx, o)
		case state.DeleteRequest:
			operations[i] = s.remove(ctx, o)
		}
	}
	return s.InMemoryStore.Multi(ctx, &state.TransactionalStateRequest{Operations: operations})
}

// set returns the request for the library.
func (s store) set(ctx context.Context, r state.SetRequest) state.SetRequest {
	r.Key = s.prepare(ctx, r.Key, r.HasETag() || r.Options.Concurrency == state.FirstWrite)
	if text, ok := r.Value.(json.RawMessage); ok { // the library would parse and encode it once more
		r.Value = []byte(text)
	}
	return r
}

// remove returns the request for the library.
func (s store) remove(ctx context.Context, r state.DeleteRequest) state.DeleteRequest {
	r.Key = s.prepare(ctx, r.Key, r.HasETag() || r.Options.Concurrency == state.FirstWrite)
	return r
}

// prepare returns the library's key for a write. If the write has a condition, it removes an expired value first.
func (s store) prepare(ctx context.Context, key string, conditional bool) string {
	key = escaper.Replace(key)
	if conditional {
		_, _ = s.InMemoryStore.Get(ctx, &state.GetRequest{Key: key}) // does that, and never fails
	}
	return key
}

// Close returns at once. The library's Close never returns if it runs at the same time
// as the removal of expired keys, because each waits for the other.
func (s store) Close() error {
	go func() { _ = s.InMemoryStore.Close() }()
	return nil
}

// UniqueETags tells the building block that no ETag comes back: each is random.
func (store) UniqueETags() map[string]string { return nil }
