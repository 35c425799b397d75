package runqueue

import (
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lanes"
)

// The owner of a queue keeps its working copy for cacheTime after a transaction, unless it has more than maxCachedRows.
// A row takes about 400 bytes.
const (
	cacheTime     = time.Second
	maxCachedRows = 4096
)

// workingCopy is a queue in memory.
type workingCopy struct {
	head  head
	queue *lanes.Queue
}

// cache has the working copies of busy queues, so that a transaction need not read what the one before it has written.
// A stale copy does no harm, because each transaction checks the stored head. The zero value is empty.
type cache struct {
	entries sync.Map // from Name to *cacheEntry
}

type cacheEntry struct {
	workingCopy
	expiry *time.Timer
}

// take removes the copy of a queue and returns it, or else the zero value. So a failed transaction leaves none behind.
// Only the queue's goroutine calls take and put.
func (c *cache) take(name Name) workingCopy {
	value, _ := c.entries.LoadAndDelete(name)
	entry, ok := value.(*cacheEntry)
	if !ok {
		return workingCopy{}
	}
	entry.expiry.Stop()
	return entry.workingCopy
}

// put keeps a copy whose changes are committed.
func (c *cache) put(w workingCopy) {
	if w.queue.IsEmpty() || w.queue.Size() > maxCachedRows {
		return
	}
	entry := &cacheEntry{workingCopy: w}
	c.entries.Store(w.head.Name, entry)
	entry.expiry = time.AfterFunc(cacheTime, func() { c.entries.CompareAndDelete(w.head.Name, entry) })
}

func (c *cache) clear() { c.entries.Clear() }
