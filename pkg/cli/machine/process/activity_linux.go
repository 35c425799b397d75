package process

import (
	"strconv"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/procfs"
)

// cpuTime returns the processor time of processes, with that of their children that have ended.
func cpuTime(pids []int) (total time.Duration, isKnown bool) {
	const tick = 10 * time.Millisecond
	const firstTime, endOfTimes = 11, 15 // utime, stime, cutime and cstime
	for _, pid := range pids {
		fields := procfs.Stat(pid)
		if len(fields) < endOfTimes {
			continue // it has ended
		}
		for _, field := range fields[firstTime:endOfTimes] {
			ticks, _ := strconv.Atoi(field) // the kernel wrote it
			total += time.Duration(ticks) * tick
		}
	}
	return total, true
}
