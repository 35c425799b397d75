package memory

import "runtime/metrics"

// Usage is how much memory the process has in objects and stacks, in bytes.
type Usage struct {
	// Allocated is current, but includes garbage.
	Allocated int64
	// Live is without garbage, but as old as the last collection.
	Live int64
}

// Measure returns the usage of this process. It takes about a microsecond.
func Measure() Usage {
	samples := []metrics.Sample{
		{Name: "/memory/classes/heap/stacks:bytes"}, {Name: "/memory/classes/heap/objects:bytes"}, {Name: "/gc/heap/live:bytes"},
	}
	metrics.Read(samples)
	stacks := samples[0].Value.Uint64()
	return Usage{Allocated: int64(stacks + samples[1].Value.Uint64()), Live: int64(stacks + samples[2].Value.Uint64())}
}

// Scarce reports whether most of a limit is used, so that work beyond its share must be refused. It is true without a
// limit.
func (u Usage) Scarce(limit int64) bool { return u.Live >= limit/2 }
