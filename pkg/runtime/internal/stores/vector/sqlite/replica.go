package sqlite

import (
	"context"
	"database/sql"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/vector"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/vector/internal/exact"
)

// loadTimeout limits the load of a replica.
const loadTimeout = 5 * time.Minute

// A replica is the copy of a collection in memory. The first query loads it.
type replica struct {
	mu       sync.RWMutex
	records  *exact.Collection // nil unless it is loaded
	revision int64
}

func (r *replica) has(revision int64) bool { return r.records != nil && r.revision >= revision }

func (s *store) Query(ctx context.Context, name string, queries []vector.Query) ([]vector.Result, error) {
	var seen collection
	err := within(ctx, s.file.Read, name, func(_ *sql.Tx, c *collection) error {
		seen = *c
		return nil
	})
	if err != nil {
		return nil, err
	}
	r := s.replicaOf(seen.id)
	r.mu.RLock()
	if r.has(seen.revision) {
		defer r.mu.RUnlock()
		return r.records.Query(ctx, queries)
	}
	r.mu.RUnlock()

	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.has(seen.revision) {
		if err := s.catchUp(ctx, name, seen.id, r); err != nil {
			return nil, err
		}
	}
	return r.records.Query(ctx, queries)
}

func (s *store) replicaOf(id int64) *replica {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.replicas[id] == nil {
		s.replicas[id] = new(replica)
	}
	return s.replicas[id]
}

// catchUp reads what has changed since the replica's revision. It goes on after the call has timed out, or else a
// collection that takes longer to load could never be queried.
func (s *store) catchUp(ctx context.Context, name string, id int64, r *replica) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), loadTimeout)
	defer cancel()
	return within(ctx, s.file.Read, name, func(tx *sql.Tx, c *collection) error {
		if c.id != id { // it was deleted during this call, and then created again
			return vector.NoCollection(name)
		}
		if err := s.checkMemory(ctx, tx, 0); err != nil { // another sidecar may have a higher limit
			return err
		}
		if err := s.dropReplicas(ctx, tx); err != nil {
			return err
		}
		if !r.has(c.revision - keptRevisions) {
			r.records, r.revision = exact.New(c.Shape), 0
		}
		if err := r.apply(ctx, tx, c); err != nil {
			r.records = nil
			return err
		}
		r.revision = c.revision
		return nil
	})
}

func (r *replica) apply(ctx context.Context, tx *sql.Tx, c *collection) error {
	deleted, err := column[string](ctx, tx, "SELECT id FROM vector_deletions WHERE collection = ? AND revision > ?", c.id, r.revision)
	if err != nil {
		return err
	}
	for _, id := range deleted {
		r.records.Delete(id)
	}
	return each(ctx, tx, func(rows *sql.Rows) error {
		record, _, err := scanRecord(rows, c.Dimensions)
		if err == nil {
			r.records.Put(record)
		}
		return err
	}, selectRecords+" AND revision > ?2", c.id, r.revision)
}

// dropReplicas frees those of the collections that any sidecar has deleted.
func (s *store) dropReplicas(ctx context.Context, tx *sql.Tx) error {
	ids, err := column[int64](ctx, tx, "SELECT id FROM vector_collections")
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.replicas, func(id int64, _ *replica) bool { return !slices.Contains(ids, id) })
	return nil
}
