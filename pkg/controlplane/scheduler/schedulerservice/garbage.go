package schedulerservice

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// The heap may grow by garbageSize between two collections, or by garbagePercent if that is more. While
// the jobs are loaded, which makes much garbage, time matters more than memory.
const (
	garbageSize    = 48 << 20
	garbagePercent = 10
	loadingPercent = 60
)

// limitGarbage keeps a large heap from doubling, as it would by Go's default, until ctx ends. Most of it is jobs,
// which stay. A fixed low percentage would make a small heap collect all the time.
func (r *replica) limitGarbage(ctx context.Context) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	ticker := time.NewTicker(time.Second / 4)
	defer ticker.Stop()
	for percent := uint64(100); ; {
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
		least := uint64(garbagePercent)
		if r.router.current.Load().reason != nil {
			least = loadingPercent
		}
		metrics.Read(live)
		if wanted := max(100*garbageSize/max(live[0].Value.Uint64(), garbageSize), least); wanted != percent {
			debug.SetGCPercent(int(wanted))
			if percent == loadingPercent && wanted < percent/2 { // Go would keep the load's garbage for minutes
				debug.FreeOSMemory()
			}
			percent = wanted
		}
	}
}
