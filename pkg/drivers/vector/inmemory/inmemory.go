// Package inmemory is the driver vector.in-memory. Its queries are exact, and its data ends with the component.
package inmemory

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"github.com/dapr/components-contrib/metadata"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/exact"
	"github.com/hyperdapr/dapr/pkg/runtime/memory"
)

// queueShare divides maxMemory, to give the memory that queued writes may take.
const queueShare = 4

// collectionBytes is the memory of an empty collection, without its name.
const collectionBytes = 300

type store struct {
	log   *slog.Logger
	limit exact.Limit
	pacer *memory.Pacer
	queue *retrieval.WriteQueue // nil without indexingDelay

	mu          sync.RWMutex // a query does not hold it while it scans
	collections map[string]*collection
	bytes       int64 // of all collections
}

type collection struct {
	*exact.Collection // nil once it is deleted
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
	s.pacer = memory.PacerOf(ctx)
	maxMemory, _ := settings.GetProperty("maxMemory")
	if s.limit, err = exact.ParseLimit(maxMemory); err != nil {
		return err
	}
	maxQueued := int64(s.limit)
	if maxQueued > 0 {
		maxQueued /= queueShare
	}
	delay, _ := settings.GetProperty("indexingDelay")
	s.queue, err = retrieval.StartWriteQueue(ctx, s.log, delay, maxQueued)
	return err
}

func (s *store) Close() error {
	s.queue.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.grow(-s.bytes)
	return nil
}

// grow counts more memory, or less if bytes is negative. The caller holds mu.
func (s *store) grow(bytes int64) {
	s.bytes += bytes
	s.pacer.Add(bytes)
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
	bytes := collectionBytes + int64(len(name))
	if err := s.limit.Check(s.bytes + bytes); err != nil {
		return err
	}
	s.grow(bytes)
	s.collections[name] = &collection{exact.New(shape, 0)}
	return nil
}

func (s *store) GetCollection(_ context.Context, name string) (vector.Info, error) {
	return with(s, s.mu.RLocker(), name, func(c *collection) (vector.Info, error) {
		return vector.Info{Shape: c.Shape, Records: uint64(c.Len()), Properties: exact.Properties(c.Bytes())}, nil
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
	c := s.collections[name]
	if c == nil {
		return vector.NoCollection(name)
	}
	s.grow(-c.Bytes() - collectionBytes - int64(len(name)))
	c.Collection = nil // a queued write must not keep the records
	delete(s.collections, name)
	return nil
}
