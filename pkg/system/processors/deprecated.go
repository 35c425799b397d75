// Package processors exists so that programs which import it compile.
//
// Deprecated: Let Go choose the number of processors. Fewer of them cost throughput and delay bursts.
package processors

import (
	"runtime/metrics"
	"time"
)

// Usage says how much a program has used and done since it started.
//
// Deprecated: Use runtime/metrics.
type Usage struct {
	CPU time.Duration
	// Work is the number of objects that the program has allocated.
	Work uint64
}

// Measure returns the usage of this process.
//
// Deprecated: Use runtime/metrics.
func Measure() Usage {
	allocated := []metrics.Sample{{Name: "/gc/heap/allocs:objects"}}
	metrics.Read(allocated)
	return Usage{CPU: used(), Work: allocated[0].Value.Uint64()}
}

// Adapt leaves the number of processors as it is, and never calls its argument.
//
// Deprecated: Remove the call.
func Adapt(func() Usage) (stop func()) { return func() {} }
