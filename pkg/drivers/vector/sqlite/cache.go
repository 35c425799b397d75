package sqlite

import (
	"cmp"
	"slices"
	"sync"

	"github.com/hyperdapr/dapr/pkg/drivers/vector/exact"
	"github.com/hyperdapr/dapr/pkg/runtime/memory"
)

// A cache has the replicas of a store. Each keeps deleted records until its next query, so together they can be larger
// than the file's records, which maxMemory limits. The cache drops replicas to stay within that limit too.
type cache struct {
	pacer *memory.Pacer

	mu     sync.Mutex
	byName map[string]*replica
	bytes  int64
}

func (c *cache) of(name string) *replica {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byName[name] == nil {
		c.byName[name] = new(replica)
	}
	return c.byName[name]
}

// trim drops the replica of a collection that has shrunk to half of it, or was deleted. Loading the rest again costs
// less than the deletions have.
func (c *cache) trim(name string, stored int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r := c.byName[name]; r != nil && r.bytes >= 2*stored {
		c.drop(name)
	}
}

// reserve makes room for a replica that is about to catch up. stored has the sizes of all collections in the file, whose
// sum is within the limit.
func (c *cache) reserve(name string, r *replica, stored map[string]int64, limit exact.Limit) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byName[name] == r { // or else it was dropped, and ends with its query
		c.resize(r, stored[name])
	}
	surplus := func(name string) int64 { return c.byName[name].bytes - stored[name] }
	var stale []string
	for other := range c.byName {
		switch {
		case surplus(other) >= stored[other]:
			c.drop(other)
		case surplus(other) > 0:
			stale = append(stale, other)
		}
	}
	slices.SortFunc(stale, func(a, b string) int { return cmp.Compare(surplus(b), surplus(a)) })
	for _, other := range stale {
		// Without the slack, a full store would load a large collection again for a few deleted records.
		if limit < 0 || c.bytes-int64(limit) <= int64(limit)/exact.Slack {
			return
		}
		c.drop(other)
	}
}

func (c *cache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name := range c.byName {
		c.drop(name)
	}
}

func (c *cache) drop(name string) {
	c.resize(c.byName[name], 0)
	delete(c.byName, name)
}

func (c *cache) resize(r *replica, bytes int64) {
	c.bytes += bytes - r.bytes
	c.pacer.Add(bytes - r.bytes)
	r.bytes = bytes
}
