package sidecar

import (
	"context"
	"runtime"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/signals"
)

// This file runs the sidecar on one of Go's processors while that is enough. With several, each goroutine that becomes
// ready wakes another thread, which looks for work and sleeps again. test/bench/README.md has what that costs.

const (
	// loadInterval is the CPU time after which the load is measured again. A burst or a CPU-heavy request gets all
	// processors after one or two such intervals.
	loadInterval = 20 * time.Millisecond
	// highLoad is the share of one core from which requests begin to queue for a single processor.
	highLoad = 0.75
	// calmPeriod is how long the sidecar keeps all processors after it has needed them.
	calmPeriod = 250 * time.Millisecond
)

// processorGovernor chooses between one processor and all that Go would use. It begins with all. A nil governor does nothing.
type processorGovernor struct {
	useOne, useAll func()

	mu     sync.Mutex
	hasOne bool
	holds  int
	needed time.Time // when all processors were last needed
}

// governProcessors starts a governor for the process. It returns nil if the user has set GOMAXPROCS. Call stop before the
// process replaces itself with another program, which would inherit the timer.
func governProcessors(ctx context.Context, env LookupEnv) (g *processorGovernor, stop func()) {
	if env.get("GOMAXPROCS") != "" {
		return nil, func() {}
	}
	// Go's default follows the container's CPU limit, also when that changes.
	g = &processorGovernor{useOne: func() { runtime.GOMAXPROCS(1) }, useAll: runtime.SetDefaultGOMAXPROCS}
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		signals.WatchLoad(ctx, loadInterval, g.observe)
		g.hold() // for the rest of the process's life
	})
	return g, func() {
		cancel()
		watching.Wait()
	}
}

// observe takes the number of cores that the process has used on average since the last call.
func (g *processorGovernor) observe(load float64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if load >= highLoad {
		g.expand()
		return
	}
	if !g.hasOne && g.holds == 0 && time.Since(g.needed) >= calmPeriod {
		g.hasOne = true
		g.useOne()
	}
}

// hold keeps all processors until release is called. Drivers need that while they open, because many derive the size of
// their pools from GOMAXPROCS.
func (g *processorGovernor) hold() (release func()) {
	if g == nil {
		return func() {}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.holds++
	g.expand()
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.holds--
	}
}

// expand switches to all processors. The caller holds the lock.
func (g *processorGovernor) expand() {
	g.needed = time.Now()
	if g.hasOne {
		g.hasOne = false
		g.useAll()
	}
}
