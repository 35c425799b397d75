package faults

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// streak is how many operations in a row a lane must complete without a failed call, to count as working.
	streak = 3
	// slow is how long an operation may take before the table counts it as held up. No assertion depends on it.
	slow = 2 * time.Second
)

// operation is one piece of work, from its first call until it is complete.
type operation struct {
	// name is unique in a run.
	name string
	// sidecar is the URL to call, and actor the ID of a counter.
	sidecar, actor string
	began, ended   time.Time
	// failure is the error of the last call that had to be repeated.
	failure error
	// instances are the IDs that a workflow has used.
	instances []string
}

// lane does one kind of work through one replica, one operation after the other. An operation that never ends
// stops its lane.
type lane struct {
	kind
	replica *host

	mu   sync.Mutex
	done []operation
}

func (l *lane) String() string { return l.name + " through " + l.replica.Name }

func (l *lane) operations() []operation {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clip(l.done)
}

// works reports whether the lane has a streak that began after the time.
func (l *lane) works(since time.Time) bool {
	done := l.operations()
	return len(done) >= streak && !slices.ContainsFunc(done[len(done)-streak:], func(op operation) bool {
		return op.failure != nil || op.began.Before(since)
	})
}

// heldUp returns the time from since to the end of the last operation that failed or was slow, and the last failure.
func (l *lane) heldUp(since time.Time) (outage time.Duration, failure error) {
	for _, op := range l.operations() {
		disturbed := op.failure != nil || op.ended.Sub(op.began) > slow
		if !disturbed || op.ended.Before(since) {
			continue
		}
		outage = op.ended.Sub(since)
		if op.failure != nil {
			failure = op.failure
		}
	}
	return outage, failure
}

// startTraffic starts a lane for each kind and replica, with a pause between its operations, for at most the limit.
// The function stop lets them complete their operations, and fails the test for each that does not.
func (c *cluster) startTraffic(pause, limit time.Duration) (lanes []*lane, stop func()) {
	working, abort := context.WithTimeout(context.Background(), limit)
	beginning, finish := context.WithCancel(working)
	var running sync.WaitGroup
	for _, k := range kinds {
		for i, replica := range c.replicas {
			l, sidecar := &lane{kind: k, replica: replica}, replica.URL
			lanes = append(lanes, l)
			running.Go(func() {
				for n := 0; backoff.Sleep(beginning, pause); n++ {
					// The lanes of a kind begin at different actors, so that together they soon reach each one.
					actor := actors[(n+i*len(actors)/len(c.replicas))%len(actors)]
					op := operation{name: fmt.Sprintf("%s-%d-%d", k.name, i, n), sidecar: sidecar, actor: actor, began: time.Now()}
					if err := k.do(working, c, &op); err != nil {
						c.t.Errorf("%s, begun at %s: %v", op.name, clock(op.began), err)
						continue
					}
					op.ended = time.Now()
					l.mu.Lock()
					l.done = append(l.done, op)
					l.mu.Unlock()
				}
			})
		}
	}
	c.t.Cleanup(func() {
		abort()
		running.Wait()
	})
	return lanes, func() {
		finish()
		defer time.AfterFunc(*patience, abort).Stop()
		running.Wait()
	}
}

// clock returns the time as the logs of the programs show it.
func clock(t time.Time) string { return t.Format("15:04:05.000") }
