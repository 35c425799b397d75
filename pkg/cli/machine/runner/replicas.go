package runner

import (
	"strconv"
	"sync"
	"time"
)

// replica describes an app whose ID a run file lists several times. It is zero for other apps.
type replica struct {
	// number counts from 1.
	number int
	// firstStart names the log files. All replicas share them, because "dapr logs" shows only an app's newest.
	firstStart func() time.Time
}

// numberReplicas marks the apps that share their ID with another.
func numberReplicas(apps []RunOptions) {
	byID := make(map[string][]*RunOptions)
	for i := range apps {
		byID[apps[i].AppID] = append(byID[apps[i].AppID], &apps[i])
	}
	for _, replicas := range byID {
		if len(replicas) == 1 {
			continue
		}
		firstStart := sync.OnceValue(time.Now)
		for i, o := range replicas {
			o.replica = replica{i + 1, firstStart}
		}
	}
}

// displayName returns the app ID, with the number of a replica as in "orders#2". No app ID contains "#".
func (o *RunOptions) displayName() string {
	if o.replica.number == 0 {
		return o.AppID
	}
	return o.AppID + "#" + strconv.Itoa(o.replica.number)
}

// logTime returns the time in the names of the log files for a start of the app.
func (o *RunOptions) logTime() time.Time {
	if o.replica.number == 0 {
		return time.Now()
	}
	return o.replica.firstStart()
}
