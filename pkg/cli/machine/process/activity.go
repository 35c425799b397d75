package process

import (
	"slices"
	"time"
)

// busyShare is the share of one processor above which processes count as busy. An idle runtime stays far below it.
const busyShare = 0.05

// Activity tells whether a set of processes is at work, as a build is, or only waits. The zero value is ready for use.
type Activity struct {
	checked time.Time
	pids    []int
	cpu     time.Duration
}

// IsBusy reports whether the set has used the processor since the last call. Where that is not known, it reports
// whether the set has a new process. The first call returns false.
func (a *Activity) IsBusy(pids []int) bool {
	last := *a
	cpu, isKnown := cpuTime(pids)
	*a = Activity{checked: time.Now(), pids: pids, cpu: cpu}
	if last.checked.IsZero() {
		return false
	}
	if !isKnown {
		return slices.ContainsFunc(pids, func(pid int) bool { return !slices.Contains(last.pids, pid) })
	}
	return (cpu - last.cpu).Seconds() > busyShare*a.checked.Sub(last.checked).Seconds()
}
