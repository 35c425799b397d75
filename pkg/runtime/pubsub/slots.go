package pubsub

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxSlots is how many events of a topic the app gets at the same time if all of them are slow.
	maxSlots = 100
	// stallPerSlot and longestStall say after how long without an answer all running events count as
	// slow. An app that works on one event after the other must not get ever more of them.
	stallPerSlot = 500 * time.Millisecond
	longestStall = 5 * time.Second
	// minRetryCost is the time that one retry is assumed to cost at least, with the broker's work.
	minRetryCost = time.Millisecond
)

// slots limits how many events of a topic the app has at the same time. The limit doubles while all of
// them are slow, so that they do not hold up quick ones.
type slots struct {
	// taken has a value for each running event, and one for each slot above the limit.
	taken              chan struct{}
	minLimit, maxLimit int

	// waitingForApp counts the events that keep their slot while they wait for the app. More slots would not help.
	waitingForApp atomic.Int64

	mu      sync.Mutex
	limit   int
	changed time.Time // when the app has last made progress or been idle, or the limit has grown
	// retriesEnd is when the failed events will have had their next attempt, at half of the app's speed.
	retriesEnd time.Time
}

func newSlots(minLimit, maxLimit int) *slots {
	p := &slots{taken: make(chan struct{}, maxLimit), minLimit: minLimit, maxLimit: maxLimit, limit: minLimit, changed: time.Now()}
	for range maxLimit - minLimit {
		p.taken <- struct{}{}
	}
	return p
}

func stallTimeout(limit int) time.Duration {
	return min(time.Duration(limit)*stallPerSlot, longestStall)
}

// acquire waits for a slot, and returns the function that releases it, once. It returns nil if ctx ends first. It calls
// saturated from time to time while the app makes no progress and there cannot be more slots.
func (p *slots) acquire(ctx context.Context, saturated func()) (release func(failed bool)) {
	select {
	case p.taken <- struct{}{}:
	default:
		if !p.wait(ctx, saturated) {
			return nil
		}
	}
	start := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running() == 1 {
		p.changed = start
	}
	return func(failed bool) { p.release(time.Since(start), failed) }
}

// running returns the number of slots that events have. The caller holds the lock.
func (p *slots) running() int { return len(p.taken) - (p.maxLimit - p.limit) }

func (p *slots) wait(ctx context.Context, saturated func()) bool {
	check := time.NewTicker(stallPerSlot / 2)
	defer check.Stop()
	for {
		select {
		case p.taken <- struct{}{}:
			return true
		case <-ctx.Done():
			return false
		case <-check.C:
			if p.grow() {
				saturated()
			}
		}
	}
}

// grow doubles the limit if the app has made no progress for a while. It reports whether it should, but cannot.
func (p *slots) grow() (saturated bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.waitingForApp.Load() > 0 {
		p.changed = time.Now()
	}
	if p.limit == p.maxLimit {
		return time.Since(p.changed) >= longestStall
	}
	if time.Since(p.changed) >= stallTimeout(p.limit) {
		for range min(p.limit, p.maxLimit-p.limit) {
			<-p.taken
			p.limit++
		}
		p.changed = time.Now()
	}
	return false
}

func (p *slots) release(took time.Duration, failed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	// An event that fails slowly holds up the others like one that hangs.
	progress := !failed || took < stallPerSlot
	if progress {
		p.changed = time.Now()
	}
	if p.limit > p.minLimit && (progress && took >= stallTimeout(p.minLimit) || 2*p.running() < p.limit) {
		p.limit-- // the value stays in the channel
		return
	}
	<-p.taken
}

// reserveRetry books the next attempt of an event whose last one took so long, and returns the shortest pause before
// it. That is 0 unless retries would take more than half of the slots. Brokers send retries first, so new events
// would starve.
func (p *slots) reserveRetry(took time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	pause := max(p.retriesEnd.Sub(now), 0)
	p.retriesEnd = now.Add(pause + max(2*took/time.Duration(p.limit), minRetryCost))
	return pause
}
