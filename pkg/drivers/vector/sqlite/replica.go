package sqlite

import (
	"context"
	"database/sql"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/drivers/vector/exact"
)

// loadTimeout limits the load of a replica.
const loadTimeout = 5 * time.Minute

// A replica is the copy of a collection in memory. The first query loads it.
type replica struct {
	bytes int64 // guarded by the cache

	mu              sync.Mutex        // a query does not hold it while it scans
	records         *exact.Collection // nil unless it is loaded
	stamp, revision int64
}

func (r *replica) has(stamp int64) bool { return r.records != nil && r.stamp == stamp }

func (s *store) Query(ctx context.Context, name string, queries []vector.Query) ([]vector.Result, error) {
	var latest collection
	err := s.within(ctx, s.file.Read, name, func(_ *sql.Tx, c *collection) error {
		latest = *c
		return nil
	})
	if isEmpty := err == nil && latest.records == 0; isEmpty || status.Code(err) == codes.NotFound {
		s.replicas.trim(name, 0)
	}
	if err != nil {
		return nil, err
	}
	search, err := s.prepare(ctx, name, latest, queries)
	if err != nil {
		return nil, err
	}
	return search.Run(ctx)
}

func (s *store) prepare(ctx context.Context, name string, c collection, queries []vector.Query) (*exact.Search, error) {
	if c.records == 0 { // maxMemory does not limit the number of empty collections, so they get no replica
		return exact.New(c.Shape, 0).Prepare(queries), nil
	}
	r := s.replicas.of(name)
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.has(c.stamp) {
		if err := s.catchUp(ctx, name, r); err != nil {
			return nil, err
		}
	}
	return r.records.Prepare(queries), nil
}

// catchUp reads what has changed since the replica's revision. It goes on after the call has timed out, or else a
// collection that takes longer to load could never be queried.
func (s *store) catchUp(ctx context.Context, name string, r *replica) error {
	if err := ctx.Err(); err != nil { // it has waited for the load of another query
		return err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), loadTimeout)
	defer cancel()
	return s.within(ctx, s.file.Read, name, func(tx *sql.Tx, c *collection) error {
		if r.has(c.stamp) {
			return nil
		}
		stored, total, err := sizes(ctx, tx)
		if err != nil {
			return err
		}
		if err := s.limit.Check(total); err != nil { // another sidecar may have a higher limit
			return err
		}
		s.replicas.reserve(name, r, stored, s.limit)
		if err := r.apply(ctx, tx, c); err != nil {
			r.records = nil
			s.replicas.trim(name, 0)
			return err
		}
		r.stamp, r.revision = c.stamp, c.revision
		return nil
	})
}

// sizes returns the bytes of each collection that has records, and their sum.
func sizes(ctx context.Context, tx *sql.Tx) (stored map[string]int64, total int64, err error) {
	stored = make(map[string]int64)
	err = each(ctx, tx, func(rows *sql.Rows) error {
		var name string
		var bytes int64
		err := rows.Scan(&name, &bytes)
		stored[name] = bytes
		total += bytes
		return err
	}, "SELECT name, bytes FROM vector_collections WHERE bytes > 0")
	return stored, total, err
}

// apply reads the writes that follow the replica's revision. If the file does not have them, it reads all records.
func (r *replica) apply(ctx context.Context, tx *sql.Tx, c *collection) error {
	previous, err := column[int64](ctx, tx, "SELECT previous_stamp FROM vector_writes WHERE collection = ? AND revision = ?", c.id, r.revision+1)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(previous, r.has) {
		err = each(ctx, tx, func(rows *sql.Rows) error {
			var id string
			err := rows.Scan(&id)
			r.records.Delete(id)
			return err
		}, "SELECT value FROM vector_writes, json_each(deleted_ids) WHERE collection = ? AND revision > ? AND type = 'text'", c.id, r.revision)
	} else {
		r.records, r.revision = exact.New(c.Shape, int(c.records)), 0
	}
	if err != nil {
		return err
	}
	return each(ctx, tx, func(rows *sql.Rows) error {
		record, _, err := scanRecord(rows, c.Dimensions)
		if err == nil {
			r.records.Put(record)
		}
		return err
	}, selectRecords+" AND revision > ?2", c.id, r.revision)
}
