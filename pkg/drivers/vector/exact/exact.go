// Package exact keeps a collection in memory, and responds to a query by comparing it with every record.
package exact

import (
	"cmp"
	"iter"
	"slices"
	"sync/atomic"

	"github.com/hyperdapr/dapr/pkg/blocks/vector"
)

// Slack divides a number of bytes, to give how many more may be kept for records that were deleted or replaced.
const Slack = 16

// Collection is a set of records. Put and Delete must not run at the same time as any other method, but a Search runs
// beside them. For that, a write only appends to the table and marks its entries, until compact replaces it.
type Collection struct {
	vector.Shape
	table

	current map[string]*entry
	listed  []*entry // by position, with those that were deleted since the last compaction
	deletes int      // since current was made

	bytes, removedBytes int64
}

// A table has the versions of the records. A copy of it is a snapshot.
type table struct {
	// These three have one element for each version. A scan reads only the last two for most of them.
	entries []*entry
	values  [][]float32
	norms   []float32

	clock uint64 // counts the changes
}

// An entry is one version of a record.
type entry struct {
	vector.Record
	bytes    int64
	position uint64        // the clock when the ID was added, which later versions inherit
	removed  atomic.Uint64 // the clock when this version was deleted or replaced, and 0 until then
}

func newTable(room int, clock uint64) table {
	return table{make([]*entry, 0, room), make([][]float32, 0, room), make([]float32, 0, room), clock}
}

func (t *table) add(e *entry, norm float32) {
	t.entries = append(t.entries, e)
	t.values = append(t.values, e.Values)
	t.norms = append(t.norms, norm)
}

// has reports whether one of the table's entries is the current version of its record.
func (t *table) has(e *entry) bool {
	removed := e.removed.Load()
	return removed == 0 || removed > t.clock
}

// New returns an empty collection with room for that many records.
func New(shape vector.Shape, room int) *Collection {
	return &Collection{Shape: shape, table: newTable(room, 0), current: make(map[string]*entry, room), listed: make([]*entry, 0, room)}
}

// Len returns the number of records.
func (c *Collection) Len() int { return len(c.current) }

// Bytes returns the sum of the records' Size.
func (c *Collection) Bytes() int64 { return c.bytes }

// Get returns a record, which the caller must not change.
func (c *Collection) Get(id string) (r vector.Record, found bool) {
	if e := c.current[id]; e != nil {
		return e.Record, true
	}
	return r, false
}

// After returns the records that follow a position, with their own. Positions begin at 1, and a record keeps its
// position when it is replaced. The collection must not change during the loop.
func (c *Collection) After(position uint64) iter.Seq2[uint64, vector.Record] {
	return func(yield func(uint64, vector.Record) bool) {
		start, found := c.find(position)
		if found {
			start++
		}
		for _, e := range c.listed[start:] {
			if c.has(e) && !yield(e.position, e.Record) {
				return
			}
		}
	}
}

func (c *Collection) find(position uint64) (index int, found bool) {
	return slices.BinarySearchFunc(c.listed, position, func(e *entry, position uint64) int { return cmp.Compare(e.position, position) })
}

// Put adds or replaces a record that fits the shape. It keeps the record's slices and maps.
func (c *Collection) Put(r vector.Record) {
	if cap(r.Values) > len(r.Values)+len(r.Values)/Slack { // a decoder that appends leaves as much room again
		r.Values = append(make([]float32, 0, len(r.Values)), r.Values...)
	}
	c.clock++
	e, old := &entry{Record: r, bytes: Size(r), position: c.clock}, c.current[r.ID]
	c.add(e, float32(vector.Norm(r.Values)))
	c.current[r.ID] = e
	c.bytes += e.bytes
	if old == nil {
		c.listed = append(c.listed, e)
		return
	}
	e.position = old.position
	i, _ := c.find(e.position)
	c.listed[i] = e
	c.remove(old)
}

// Delete removes a record, if it exists.
func (c *Collection) Delete(id string) {
	if e := c.current[id]; e != nil {
		c.clock++
		c.deletes++
		delete(c.current, id)
		c.remove(e)
	}
}

func (c *Collection) remove(e *entry) {
	e.removed.Store(c.clock)
	c.bytes -= e.bytes
	c.removedBytes += e.bytes
	if c.removedBytes > c.bytes/Slack {
		c.compact()
	}
}

// compact frees the removed versions, and the room that they have taken in the slices and the map.
func (c *Collection) compact() {
	room := c.Len() + c.Len()/Slack + 1 // replacing records fills it by the next compaction
	next, listed := newTable(room, c.clock), make([]*entry, 0, c.Len())
	for i, e := range c.entries {
		if c.has(e) {
			next.add(e, c.norms[i])
		}
	}
	for _, e := range c.listed {
		if c.has(e) {
			listed = append(listed, e)
		}
	}
	c.table, c.listed, c.removedBytes = next, listed, 0
	if c.deletes > c.Len()/2 { // a map never shrinks
		c.current, c.deletes = make(map[string]*entry, len(listed)), 0
		for _, e := range listed {
			c.current[e.ID] = e
		}
	}
}
