package schedulerservice

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// The heap may grow by garbageSize between two collections, or by garbagePercent if that is more. Loading the jobs
// makes much garbage and should be quick, so then it may double, as long as it stays below loadingHeap.
const (
	garbageSize    = 48 << 20
	garbagePercent = 10
	loadingHeap    = 500 << 20
)

// gcPercent returns the percentage for a heap with so many live bytes.
func gcPercent(live int64, loading bool) int {
	live = max(live, garbageSize)
	garbage := int64(garbageSize)
	if loading {
		garbage = max(garbage, min(live, loadingHeap-live))
	}
	return int(max(100*garbage/live, garbagePercent))
}

// limitGarbage keeps a large heap from doubling, as it would by Go's default, until ctx ends. Most of it is jobs,
// which stay. A fixed low percentage would make a small heap collect all the time.
func (r *replica) limitGarbage(ctx context.Context) {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	ticker := time.NewTicker(time.Second / 4)
	defer ticker.Stop()
	for percent, wasLoading := 100, false; ; {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		metrics.Read(sample)
		live, loading := int64(sample[0].Value.Uint64()), r.router.current.Load().reason != nil
		if wanted := gcPercent(live, loading); wanted != percent {
			percent = wanted
			debug.SetGCPercent(percent)
		}
		if wasLoading && !loading && live > garbageSize { // Go would keep the load's garbage for minutes
			debug.FreeOSMemory()
		}
		wasLoading = loading
	}
}
