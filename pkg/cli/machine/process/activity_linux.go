package process

import "time"

// cpuTime returns the processor time of processes, with that of their children that have ended.
func cpuTime(pids []int) (total time.Duration, isKnown bool) {
	const tick = 10 * time.Millisecond
	for _, pid := range pids {
		if _, stat, exists := statOf(pid); exists {
			ticks := int(stat.UTime+stat.STime) + stat.CUTime + stat.CSTime
			total += time.Duration(ticks) * tick
		}
	}
	return total, true
}
