package telemetry

import "sync"

// maxCached is the size limit of a Cache.
const maxCached = 1000

// Cache holds the metric series of a block by their labels. Callers of the API choose
// some labels, such as names of topics. So when the cache is full, new keys share the
// series of the zero key. The zero value is an empty cache.
type Cache[K comparable, V any] struct {
	mu sync.RWMutex
	m  map[K]V
}

// Get returns the value of the key. It calls newValue if the key is new.
func (c *Cache[K, V]) Get(key K, newValue func(K) V) V {
	c.mu.RLock()
	v, ok := c.m[key]
	c.mu.RUnlock()
	if ok {
		return v
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.m[key]; !ok && len(c.m) >= maxCached {
		key = *new(K)
	}
	if v, ok := c.m[key]; ok {
		return v
	}
	if c.m == nil {
		c.m = make(map[K]V)
	}
	v = newValue(key)
	c.m[key] = v
	return v
}

// Label limits the number of values of a metric label that others choose. The zero value is
// ready to use.
type Label struct{ values Cache[string, string] }

// Limit returns the value if it is one of the first 1000 different ones, and otherwise "".
func (l *Label) Limit(value string) string {
	return l.values.Get(value, func(v string) string { return v })
}
