package sidecar

import (
	"io/fs"
	"log/slog"
	"math"
	"os"
	"path"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/hyperdapr/dapr/pkg/protocol/podapi"
)

const (
	// goMemoryPercent is the share of the container's limit that becomes GOMEMLIMIT. The rest is for the executable, socket
	// buffers and SQLite, which Go does not count.
	goMemoryPercent = 80
	// largestOwnContainer is the largest limit that a sidecar takes as its own without knowing that. It probably shares a
	// larger one with the app, or with all pods of its node.
	largestOwnContainer = 1 << 30
	// leastMemory is about what an idle sidecar needs, so a lower limit is a mistake.
	leastMemory = 32 << 20
	// podMemoryPercent is the share of a pod-level limit that the sidecar takes as its own. The rest is for the app.
	podMemoryPercent = 25
	// largestPage is the most by which the kernel rounds a limit down.
	largestPage = 64 << 10
)

// limitMemory makes the garbage collector follow the container's memory limit, unless the user has set GOMEMLIMIT. It
// returns the limit from which the sidecar derives its budgets, or 0.
func limitMemory(inCluster bool, env LookupEnv, log *slog.Logger) int64 {
	hasGoLimit := env.get("GOMEMLIMIT") != ""
	container, _ := memlimit.FromCgroup() // a system without cgroups has no limit
	if !hasGoLimit && container > 0 {
		debug.SetMemoryLimit(int64(container / 100 * goMemoryPercent))
	}
	var chosen int64
	if hasGoLimit {
		chosen = debug.SetMemoryLimit(-1)
	}
	isDedicated := inCluster && !isInherited(os.DirFS("/"), container)
	pod, _ := strconv.ParseInt(env.get(podapi.MemoryLimitVariable), 10, 64) // most pods have no such limit
	own := ownMemory(int64(container), chosen, pod, isDedicated)
	if own > 0 && own < leastMemory {
		log.Warn("the memory limit is too low for a sidecar: raise the container's limit, or GOMEMLIMIT with a unit as in 256MiB", "bytes", own)
		return leastMemory
	}
	return own
}

// ownMemory returns how many bytes belong to the sidecar alone, or 0 if that is unknown. container is the cgroup's limit,
// chosen is the user's GOMEMLIMIT, and pod is the pod-level limit. Each is 0 if it is not set. isDedicated says that the
// limit is on the sidecar's own cgroup, which is also true of a pod-level limit.
func ownMemory(container, chosen, pod int64, isDedicated bool) int64 {
	isPods := pod > 0 && container > pod-largestPage
	isChosen := chosen > 0 && chosen != math.MaxInt64 // the latter is GOMEMLIMIT=off
	switch {
	case isChosen && (container == 0 || chosen < container):
		return chosen
	case isChosen:
		return container
	case isPods:
		return max(container*podMemoryPercent/100, leastMemory)
	case isDedicated, container <= largestOwnContainer:
		return container
	}
	return 0
}

// isInherited reports whether a limit comes from an ancestor of the process's cgroup. The kubelet sets such a limit for
// all pods of a node together, and a container without a limit sees it with cgroup v1, or without a cgroup namespace.
func isInherited(root fs.FS, limit uint64) bool {
	groups, _ := fs.ReadFile(root, "proc/self/cgroup") // without the file, there is no limit either
	var files []string
	for line := range strings.FieldsSeq(string(groups)) {
		if _, group, isV1 := strings.Cut(line, ":memory:"); isV1 {
			// A container usually has its own cgroup mounted in the place of the root.
			files = append(files, path.Join("memory", group, "memory.limit_in_bytes"), "memory/memory.limit_in_bytes")
		} else if group, isV2 := strings.CutPrefix(line, "0::"); isV2 {
			files = append(files, path.Join(group, "memory.max"))
		}
	}
	for _, file := range files {
		if own, err := fs.ReadFile(root, path.Join("sys/fs/cgroup", file)); err == nil {
			return strings.TrimSpace(string(own)) != strconv.FormatUint(limit, 10)
		}
	}
	return false
}
