package engine

import (
	"container/list"

	"github.com/hyperdapr/dapr/pkg/runtime/memory/budget"
)

// A history in memory counts for one of three budgets: that of loads, that of turns, or the cache. Loads and turns end
// without the help of a waiting instance, and the cache makes nobody wait, so a full budget cannot cause a deadlock.

const (
	// turnShares gives each workflow 1/32 of the budget of turns, even if other workflows fill it.
	turnShares = 32

	// These are the bytes that an instance and a turn need in addition to their events.
	instanceOverhead = 3 << 10
	turnOverhead     = 24 << 10
)

// footprint estimates the bytes of memory that the loaded instance needs.
func (d *mutableState) footprint() int64 {
	return instanceOverhead + d.rec.Footprint() + int64(d.unsavedBytes)
}

// cache has the instances that keep their records while they wait, which saves their next request a load. They have no
// goroutine. Engine.mu protects it.
type cache struct {
	limit, bytes int64
	entries      list.List // of cacheEntry, the least recently used first
}

type cacheEntry struct {
	in    *instance
	bytes int64
}

// add puts an instance into the cache, and evicts others until it fits.
func (c *cache) add(in *instance) {
	// The largest instances leave room for others. Otherwise each request of a small one would evict a large one.
	entry := cacheEntry{in, min(in.data.footprint(), c.limit/4)}
	for c.bytes+entry.bytes > c.limit {
		c.entries.Front().Value.(cacheEntry).in.evict()
	}
	c.bytes += entry.bytes
	in.cached = c.entries.PushBack(entry)
}

func (c *cache) remove(in *instance) {
	if in.cached != nil {
		c.bytes -= c.entries.Remove(in.cached).(cacheEntry).bytes
		in.cached = nil
	}
}

// isCacheable reports whether the store has all that the sleeping instance knows of its record.
func (in *instance) isCacheable() bool {
	d := in.data
	if !d.loaded() || !d.rec.Exists() {
		return false
	}
	_, mustSave := d.saveDeadline()
	return !mustSave && in.turns.current == nil && !d.isJoining()
}

// evict frees the record of a cached instance. If callers, messages or a deadline need the instance, it stays without its
// record, and loads that again when it wakes. The caller holds Engine.mu.
func (in *instance) evict() {
	onlyResults := in.awaitsOnlyActivities(in.state()) && in.outbox.hasSentActivities() && in.outbox.checkpointAt().IsZero()
	if onlyResults || in.mailbox.state == mailboxIdle {
		in.leave()
		return
	}
	in.engine.cache.remove(in)
	in.evictedAtRest = !in.hasPendingWork()
	in.data.unload()
	in.mustReload = true
}

// loadPermits are what an instance holds while its goroutine works. Either may be nil.
type loadPermits struct{ intake, bytes *budget.Permit }

func (p *loadPermits) release() {
	p.bytes.Release()
	p.intake.Release()
	*p = loadPermits{}
}

// awaitIntake waits for the permit of a load, unless a request has brought one.
func (in *instance) awaitIntake() (err error) {
	if in.permits.intake == nil {
		in.permits.intake, err = in.engine.intake.permits.Acquire(in.ctx, fromBegunWork.class(), in.id, 1)
	}
	return err
}

// awaitMemory waits until a record with a footprint may be read.
func (in *instance) awaitMemory(footprint int64) (err error) {
	in.permits.bytes.Release()
	in.permits.bytes, err = in.engine.loads.Acquire(in.ctx, budget.Class{}, in.id, instanceOverhead+footprint)
	return err
}
