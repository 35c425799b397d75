//go:build !linux

package process

import "time"

func cpuTime([]int) (total time.Duration, isKnown bool) { return 0, false }
