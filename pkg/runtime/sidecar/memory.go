package sidecar

import (
	"log/slog"
	"math"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

const (
	// goMemoryPercent is the share of the container's limit that becomes GOMEMLIMIT. The rest is for the executable, socket
	// buffers and SQLite, which Go does not count.
	goMemoryPercent = 80
	// largestOwnContainer is the largest limit that a self-hosted sidecar takes as its own. It probably shares a larger
	// container with the app.
	largestOwnContainer = 1 << 30
	// leastMemory is about what an idle sidecar needs, so a lower limit is a mistake.
	leastMemory = 32 << 20
)

// limitMemory makes the garbage collector follow the container's memory limit, unless the user has set GOMEMLIMIT. It
// returns the limit from which the sidecar derives its budgets, or 0.
func limitMemory(inCluster, hasGoLimit bool, log *slog.Logger) int64 {
	container, _ := memlimit.FromCgroup() // a system without cgroups has no limit
	if !hasGoLimit && container > 0 {
		debug.SetMemoryLimit(int64(container / 100 * goMemoryPercent))
	}
	var chosen int64
	if hasGoLimit {
		chosen = debug.SetMemoryLimit(-1)
	}
	own := ownMemory(int64(container), chosen, inCluster)
	if own > 0 && own < leastMemory {
		log.Warn("the memory limit is too low for a sidecar: raise the container's limit, or GOMEMLIMIT with a unit as in 256MiB", "bytes", own)
		return leastMemory
	}
	return own
}

// ownMemory returns how many bytes belong to the sidecar alone, or 0 if that is unknown. container is the cgroup's limit,
// and chosen is the user's GOMEMLIMIT. Each is 0 if it is not set.
func ownMemory(container, chosen int64, inCluster bool) int64 {
	isChosen := chosen > 0 && chosen != math.MaxInt64 // the latter is GOMEMLIMIT=off
	switch {
	case isChosen && (container == 0 || chosen < container):
		return chosen
	case isChosen, inCluster, container <= largestOwnContainer:
		return container
	}
	return 0
}
