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
	mu              sync.RWMutex
	records         *exact.Collection // nil unless it is loaded
	stamp, revision int64
}

func (r *replica) has(stamp int64) bool { return r.records != nil && r.stamp == stamp }

func (s *store) Query(ctx context.Context, name string, queries []vector.Query) ([]vector.Result, error) {
	var stamp int64
	err := within(ctx, s.file.Read, name, func(_ *sql.Tx, c *collection) error {
		stamp = c.stamp
		return nil
	})
	if err != nil {
		return nil, err
	}
	r := s.replicaOf(name)
	r.mu.RLock()
	for current := r.has(stamp); !current; current = r.records != nil { // another query's load may fail between the locks
		r.mu.RUnlock()
		if err := s.catchUp(ctx, name, r); err != nil {
			return nil, err
		}
		r.mu.RLock()
	}
	defer r.mu.RUnlock()
	return r.records.Prepare(queries).Run(ctx)
}

func (s *store) replicaOf(name string) *replica {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.replicas[name] == nil {
		s.replicas[name] = new(replica)
	}
	return s.replicas[name]
}

// catchUp reads what has changed since the replica's revision. It goes on after the call has timed out, or else a
// collection that takes longer to load could never be queried.
func (s *store) catchUp(ctx context.Context, name string, r *replica) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := ctx.Err(); err != nil { // it has waited for the load of another query
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), loadTimeout)
	defer cancel()
	return within(ctx, s.file.Read, name, func(tx *sql.Tx, c *collection) error {
		if r.has(c.stamp) {
			return nil
		}
		if err := s.checkMemory(ctx, tx, 0); err != nil { // another sidecar may have a higher limit
			return err
		}
		if err := s.dropReplicas(ctx, tx); err != nil {
			return err
		}
		if err := r.apply(ctx, tx, c); err != nil {
			r.records = nil
			return err
		}
		r.stamp, r.revision = c.stamp, c.revision
		return nil
	})
}

// apply reads the writes that follow the replica's revision. If the file does not have them, it reads all records.
func (r *replica) apply(ctx context.Context, tx *sql.Tx, c *collection) error {
	previous, err := column[int64](ctx, tx, "SELECT previous_stamp FROM vector_writes WHERE collection = ? AND revision = ?", c.id, r.revision+1)
	if err != nil {
		return err
	}
	var deleted []string
	if slices.ContainsFunc(previous, r.has) {
		deleted, err = column[string](ctx, tx, "SELECT value FROM vector_writes, json_each(deleted_ids) WHERE collection = ? AND revision > ? AND type = 'text'", c.id, r.revision)
	} else {
		r.records, r.revision = exact.New(c.Shape, int(c.records)), 0
	}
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
	names, err := column[string](ctx, tx, "SELECT name FROM vector_collections ORDER BY name")
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.replicas, func(name string, _ *replica) bool {
		_, exists := slices.BinarySearch(names, name)
		return !exists
	})
	return nil
}
