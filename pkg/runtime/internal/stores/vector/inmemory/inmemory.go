// Package inmemory is the driver vector.in-memory. Its queries are exact, and its data ends with the component.
package inmemory

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/dapr/components-contrib/metadata"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/storeapi"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/vector"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/vector/internal/exact"
)

type store struct {
	log   *slog.Logger
	limit exact.Limit
	queue *queue // nil without indexingDelay

	mu          sync.RWMutex
	collections map[string]*collection
}

type collection struct {
	*exact.Collection
	bytes int64
}

// New returns a driver without collections.
func New(log *slog.Logger) vector.Driver {
	return &store{log: log, collections: make(map[string]*collection)}
}

// GetComponentMetadata returns the names of the settings.
func (*store) GetComponentMetadata() metadata.MetadataMap {
	return metadata.MetadataMap{"indexingDelay": {Type: "duration"}, "maxMemory": {Type: "string"}}
}

func (s *store) Init(ctx context.Context, settings metadata.Base) (err error) {
	if setting, _ := settings.GetProperty("indexingDelay"); setting != "" {
		delay, err := time.ParseDuration(setting)
		if err != nil || delay < 0 {
			return fmt.Errorf("indexingDelay is %q: use a duration such as 2s", setting)
		}
		if delay > 0 {
			s.queue = startQueue(ctx, delay, s.log)
		}
	}
	maxMemory, _ := settings.GetProperty("maxMemory")
	s.limit, err = exact.ParseLimit(maxMemory)
	return err
}

func (s *store) Close() error {
	if s.queue != nil {
		s.queue.close()
	}
	return nil
}

// with calls do with a collection, while it holds lock.
func with[T any](s *store, lock sync.Locker, name string, do func(*collection) (T, error)) (none T, err error) {
	lock.Lock()
	defer lock.Unlock()
	c := s.collections[name]
	if c == nil {
		return none, vector.NoCollection(name)
	}
	return do(c)
}

func (s *store) CreateCollection(_ context.Context, name string, shape vector.Shape, _ map[string]string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.collections[name] != nil {
		return vector.CollectionExists(name)
	}
	s.collections[name] = &collection{Collection: exact.New(shape, 0)}
	return nil
}

func (s *store) GetCollection(_ context.Context, name string) (vector.Info, error) {
	return with(s, s.mu.RLocker(), name, func(c *collection) (vector.Info, error) {
		return vector.Info{Shape: c.Shape, Records: uint64(c.Len()), Properties: exact.Properties(c.bytes)}, nil
	})
}

func (s *store) ListCollections(context.Context) ([]string, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return slices.Collect(maps.Keys(s.collections)), nil
}

func (s *store) DeleteCollection(_ context.Context, name string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.collections[name] == nil {
		return vector.NoCollection(name)
	}
	delete(s.collections, name)
	return nil
}

// write calls change with a collection, at once or through the queue.
func (s *store) write(ctx context.Context, name string, w storeapi.Write, change func(*collection) (vector.Written, error)) (vector.Written, error) {
	if s.queue == nil {
		return with(s, &s.mu, name, change)
	}
	target, err := with(s, s.mu.RLocker(), name, func(c *collection) (*collection, error) { return c, nil })
	if err != nil {
		return vector.Written{}, err
	}
	return s.queue.write(ctx, w, func() (vector.Written, error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		return change(target) // not a later collection with the same name
	})
}

func (s *store) Upsert(ctx context.Context, name string, records []vector.Record, w storeapi.Write) (vector.Written, error) {
	return s.write(ctx, name, w, func(c *collection) (vector.Written, error) {
		valid, failed := c.Accept(records)
		var growth, stored int64
		for _, r := range valid {
			growth += exact.Size(r) - c.sizeOf(r.ID)
		}
		for _, other := range s.collections {
			stored += other.bytes
		}
		if err := s.limit.Check(stored + growth); err != nil {
			return vector.Written{}, err
		}
		for _, r := range valid {
			c.Put(r)
		}
		c.bytes += growth
		return vector.Written{Failed: failed}, nil
	})
}

func (c *collection) sizeOf(id string) int64 {
	if r, ok := c.Get(id); ok {
		return exact.Size(r)
	}
	return 0
}

func (s *store) Delete(ctx context.Context, name string, ids []string, w storeapi.Write) (vector.Written, error) {
	return s.write(ctx, name, w, func(c *collection) (vector.Written, error) {
		for _, id := range ids {
			c.bytes -= c.sizeOf(id)
			c.Delete(id)
		}
		return vector.Written{}, nil
	})
}

func (s *store) Get(_ context.Context, name string, ids []string, _ bool) ([]vector.Record, error) {
	return with(s, s.mu.RLocker(), name, func(c *collection) (found []vector.Record, _ error) {
		for _, id := range ids {
			if r, ok := c.Get(id); ok {
				found = append(found, r)
			}
		}
		return found, nil
	})
}

func (s *store) Query(ctx context.Context, name string, queries []vector.Query) ([]vector.Result, error) {
	return with(s, s.mu.RLocker(), name, func(c *collection) ([]vector.Result, error) { return c.Query(ctx, queries) })
}
