package pubsub

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxPlaces is how many events of a topic the app gets at the same time if all of them are slow.
	maxPlaces = 100
	// stallPerPlace and longestStall say after how long without an answer all running events count as
	// slow. An app that works on one event after the other must not get ever more of them.
	stallPerPlace = 500 * time.Millisecond
	longestStall  = 5 * time.Second
	// leastRetryCost is the time that one retry is assumed to cost at least, with the broker's work.
	leastRetryCost = time.Millisecond
)

// places limits how many events of a topic the app has at the same time. The limit doubles while all of
// them are slow, so that they do not hold up quick ones.
type places struct {
	// taken has a value for each running event, and one for each place above the limit.
	taken       chan struct{}
	least, most int

	// absent counts the events that keep their place while they wait for the app. More places would not help.
	absent atomic.Int64

	mu      sync.Mutex
	limit   int
	changed time.Time // when the app has last made progress or been idle, or the limit has grown
	// retriesEnd is when the failed events will have had their next attempt, at half of the app's speed.
	retriesEnd time.Time
}

func newPlaces(least, most int) *places {
	p := &places{taken: make(chan struct{}, most), least: least, most: most, limit: least, changed: time.Now()}
	for range most - least {
		p.taken <- struct{}{}
	}
	return p
}

func stall(limit int) time.Duration { return min(time.Duration(limit)*stallPerPlace, longestStall) }

// take waits for a place, and returns the function that frees it, once. It returns nil if ctx ends first. It calls
// full from time to time while the app makes no progress and there cannot be more places.
func (p *places) take(ctx context.Context, full func()) (free func(failed bool)) {
	select {
	case p.taken <- struct{}{}:
	default:
		if !p.wait(ctx, full) {
			return nil
		}
	}
	start := time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.running() == 1 {
		p.changed = start
	}
	return func(failed bool) { p.free(time.Since(start), failed) }
}

// running returns the number of places that events have. The caller holds the lock.
func (p *places) running() int { return len(p.taken) - (p.most - p.limit) }

func (p *places) wait(ctx context.Context, full func()) bool {
	look := time.NewTicker(stallPerPlace / 2)
	defer look.Stop()
	for {
		select {
		case p.taken <- struct{}{}:
			return true
		case <-ctx.Done():
			return false
		case <-look.C:
			if p.grow() {
				full()
			}
		}
	}
}

// grow doubles the limit if the app has made no progress for a while. It reports whether it should, but cannot.
func (p *places) grow() (full bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.absent.Load() > 0 {
		p.changed = time.Now()
	}
	if p.limit == p.most {
		return time.Since(p.changed) >= longestStall
	}
	if time.Since(p.changed) >= stall(p.limit) {
		for range min(p.limit, p.most-p.limit) {
			<-p.taken
			p.limit++
		}
		p.changed = time.Now()
	}
	return false
}

func (p *places) free(took time.Duration, failed bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	// An event that fails slowly holds up the others like one that hangs.
	progress := !failed || took < stallPerPlace
	if progress {
		p.changed = time.Now()
	}
	if p.limit > p.least && (progress && took >= stall(p.least) || 2*p.running() < p.limit) {
		p.limit-- // the value stays in the channel
		return
	}
	<-p.taken
}

// pace returns the least pause before the next attempt of an event whose last one took so long. It is 0 unless
// retries would take more than half of the places. Brokers send retries first, so new events would starve.
func (p *places) pace(took time.Duration) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	pause := max(p.retriesEnd.Sub(now), 0)
	p.retriesEnd = now.Add(pause + max(2*took/time.Duration(p.limit), leastRetryCost))
	return pause
}
