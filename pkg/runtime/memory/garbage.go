package memory

import (
	"context"
	"runtime"
	"runtime/metrics"
	"sync/atomic"
)

// This file sets how far the sidecar's heap may grow between two collections. A store that keeps its records in
// memory reports their size, because a percentage that suits a small heap would triple them. The driver reaches the
// sidecar through the context with which it is opened.

const (
	// DefaultGCPercent is high because the heap of a sidecar is so small that Go would collect it after every 3 MB.
	DefaultGCPercent = 200
	// A larger heap, such as that of 100,000 active actors, grows by usualBytes or largePercent, whichever is more.
	usualBytes   = 48 << 20
	largePercent = 50
	// A heap may always grow by leastPercent or leastBytes, whichever is more.
	leastPercent = 20
	leastBytes   = 8 << 20
)

// percent returns GOGC for a heap with so many live bytes, of which some are records. It falls to its lowest
// value as the records' share rises to a half.
func percent(live, records int64) int {
	live = max(live, 1)
	highest := min(DefaultGCPercent, max(100*usualBytes/live, largePercent))
	return int(min(highest, max(DefaultGCPercent*(live-2*records)/live, leastPercent, 100*leastBytes/live)))
}

// Pacer adjusts the percentage after each collection. A nil Pacer does nothing.
type Pacer struct {
	records atomic.Int64
	set     func(percent int) int
}

type pacerKey struct{}

// Pace sets the default percentage with set, which is debug.SetGCPercent. It returns the context for opening components.
func Pace(ctx context.Context, set func(percent int) int) context.Context {
	set(DefaultGCPercent)
	p := &Pacer{set: set}
	p.afterCollection(DefaultGCPercent, 0)
	return context.WithValue(ctx, pacerKey{}, p)
}

// PacerOf returns nil unless ctx is from Pace.
func PacerOf(ctx context.Context) *Pacer {
	p, _ := ctx.Value(pacerKey{}).(*Pacer)
	return p
}

// Add records that a store holds that many more bytes, or fewer if they are negative. It is safe for concurrent use.
func (p *Pacer) Add(bytes int64) {
	if p != nil {
		p.records.Add(bytes)
	}
}

// afterCollection waits for the cleanup of an unreachable object, which costs nothing while the sidecar is idle.
func (p *Pacer) afterCollection(current int, earlier int64) {
	runtime.AddCleanup(new(*byte), func(struct{}) {
		sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
		metrics.Read(sample)
		records := p.records.Load()
		// Records that were freed during the collection still count as live.
		wanted := percent(int64(sample[0].Value.Uint64()), max(records, earlier))
		if wanted != current {
			p.set(wanted)
		}
		p.afterCollection(wanted, records)
	}, struct{}{})
}
