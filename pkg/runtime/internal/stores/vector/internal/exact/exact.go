// Package exact keeps a collection in memory, and answers a query by comparing it with every record.
package exact

import (
	"context"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/vector"
)

// Collection is a set of records. Put and Delete must not run at the same time as any other method.
type Collection struct {
	vector.Shape

	// These three have one element for each record. A scan reads only the last two for most records.
	records []vector.Record
	values  [][]float32
	norms   []float32

	position map[string]int
}

// New returns an empty collection with room for that many records.
func New(shape vector.Shape, room int) *Collection {
	return &Collection{
		Shape: shape, position: make(map[string]int, room),
		records: make([]vector.Record, 0, room), values: make([][]float32, 0, room), norms: make([]float32, 0, room),
	}
}

// Len returns the number of records.
func (c *Collection) Len() int { return len(c.records) }

// Get returns a record, which the caller must not change.
func (c *Collection) Get(id string) (r vector.Record, found bool) {
	if i, ok := c.position[id]; ok {
		return c.records[i], true
	}
	return r, false
}

// Put adds or replaces a record that fits the shape. It keeps the record's slices and maps.
func (c *Collection) Put(r vector.Record) {
	i, ok := c.position[r.ID]
	if !ok {
		i = len(c.records)
		c.position[r.ID] = i
		c.records = append(c.records, vector.Record{})
		c.values = append(c.values, nil)
		c.norms = append(c.norms, 0)
	}
	c.records[i] = r
	c.values[i] = r.Values
	c.norms[i] = float32(vector.Norm(r.Values))
}

// Delete removes a record, if it exists.
func (c *Collection) Delete(id string) {
	i, ok := c.position[id]
	if !ok {
		return
	}
	c.position[c.records[len(c.records)-1].ID] = i
	delete(c.position, id)
	c.records = replaceWithLast(c.records, i)
	c.values = replaceWithLast(c.values, i)
	c.norms = replaceWithLast(c.norms, i)
}

func replaceWithLast[T any](s []T, i int) []T {
	last := len(s) - 1
	s[i] = s[last]
	clear(s[last:])
	return s[:last]
}

// Query does the work of vector.Driver's method.
func (c *Collection) Query(ctx context.Context, queries []vector.Query) ([]vector.Result, error) {
	results := make([]vector.Result, len(queries))
	for i, given := range queries {
		q, err := c.Resolve(given, func(id string) []float32 {
			r, _ := c.Get(id)
			return r.Values
		})
		results[i] = vector.Result{Metric: q.Metric, Err: err}
		if err != nil {
			continue
		}
		if results[i].Matches, err = c.scan(ctx, q); err != nil {
			return nil, err
		}
	}
	return results, nil
}
