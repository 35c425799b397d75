package resiliency

import (
	"hash/maphash"
	"sync"

	"k8s.io/utils/lru"
)

// breakerCache has the circuit breakers of the actors of a type, or of the methods of an app, that were called last.
type breakerCache struct {
	create func(name string) *Breaker
	seed   maphash.Seed

	mu       sync.Mutex
	breakers *lru.Cache // by the hash of the name, whose length the caller chooses
}

func newBreakerCache(size int, create func(name string) *Breaker) *breakerCache {
	evicted := func(_ lru.Key, value any) {
		b := value.(*Breaker)
		b.metrics.remove(b)
	}
	return &breakerCache{create: create, seed: maphash.MakeSeed(), breakers: lru.NewWithEvictionFunc(size, evicted)}
}

func (c *breakerCache) of(name string) *Breaker {
	key := maphash.String(c.seed, name)
	c.mu.Lock()
	defer c.mu.Unlock()
	if found, ok := c.breakers.Get(key); ok {
		return found.(*Breaker)
	}
	created := c.create(name)
	c.breakers.Add(key, created)
	return created
}
