package admission

import (
	"slices"
	"time"
)

// Limited is implemented by a driver that knows how many calls it can have in flight, such as the size of its pool.
type Limited interface {
	// MaxInFlight is called for each call of the component, so it must be cheap and must not block. Its result may
	// change at any time. 0 means that the number is unknown.
	MaxInFlight() int
}

// Adaptive is a Limited driver whose limit follows the speed of its server, so the queue never lowers that limit.
type Adaptive interface {
	Limited
	// AdaptsToServer is a marker, which nobody calls.
	AdaptsToServer()
}

// leastGrowth is how much even a slow response raises a lowered limit, so that a mistaken limit cannot last.
const leastGrowth = 1.0 / 64

// loweredLimit limits the calls in flight after some have timed out behind others in the driver or the server. The zero
// value limits nothing.
type loweredLimit struct {
	calls float64
	// since is when the limit began, and drained when the server had finished the calls from before.
	since, drained time.Time
	// first is the limit at its beginning, and usual the longest duration of a call among so few.
	first int
	usual time.Duration
}

// raise notes a response. The limit doubles in each round trip until that makes the calls slower, because the server may
// have been slow for another reason than their number.
func (l *loweredLimit) raise(s Slot, took time.Duration) {
	switch {
	case l.calls == 0 || s.Start.Before(l.since) || s.Start.Before(l.drained):
	case l.drained.IsZero():
		l.drained = s.Start.Add(took)
	case l.isUnused(s.inFlight):
	case s.inFlight <= l.first:
		l.usual = max(l.usual, took)
		l.calls++
	case took <= l.usual+l.usual/8:
		l.calls++
	default:
		l.calls += leastGrowth
	}
}

// isUnused reports whether so few calls in flight show nothing about the limit.
func (l *loweredLimit) isUnused(inFlight int) bool { return inFlight < int(l.calls)/2 }

// endUnusedLimit ends a lowered limit once the load has dropped. Soon after the timeouts, a drop may only mean that
// windows have shrunk, or that the handlers pause before their repetition. The caller holds q.mu.
func (q *Queue) endUnusedLimit(now time.Time) {
	isIdle := q.inFlight == 0 && (q.load == nil || q.load.pausing.Load() == 0)
	if isIdle || q.lowered.isUnused(q.inFlight) && q.length() == 0 && now.Sub(q.lowered.since) > MaxWait {
		q.lowered.calls = 0
	}
}

// limit returns how many calls may be in flight, or 0 for any number. The caller holds q.mu.
func (q *Queue) limit() int {
	lowered := int(q.lowered.calls)
	if q.driver == nil {
		return lowered
	}
	declared := q.driver.MaxInFlight()
	if _, adapts := q.driver.(Adaptive); adapts || lowered == 0 || declared > 0 && declared < lowered {
		return declared
	}
	return lowered
}

// fits reports whether so many calls may be in flight. The caller holds q.mu.
func (q *Queue) fits(calls int) bool {
	limit := q.limit()
	return limit == 0 || calls <= limit
}

// wasCrowded is for a call without a response. If the server has just served calls, but none that is much newer, this one
// has waited behind them. Otherwise the cause is an outage, or the call's own, such as a locked row. The caller holds q.mu.
func (q *Queue) wasCrowded(s Slot, now time.Time) bool {
	took, silence := now.Sub(s.Start), now.Sub(q.lastProgress)
	crowded := silence < took/4 && q.newestServed.Sub(s.Start) < took/8
	if hasLeft := s.timeout == 0 || took < s.timeout*7/8; hasLeft {
		// Callers leave for many reasons. In an overload, they stay as long as calls take, and still none gets a response.
		crowded = crowded && took > s.waited && silence > took/8 && slices.Max(q.durations[:]) < s.waited+took+took/8
	}
	return crowded
}

// lowerLimit follows a crowded call, or one that was in flight when the server was spared, unless that call is from before
// the current limit. A server whose quickest response takes half of the call's time is spared, because waiting calls would
// all begin too late. But it may be slow only because it was overloaded from the start, so that ends once most of its
// calls get no response. The caller holds q.mu.
func (q *Queue) lowerLimit(s Slot, crowded bool, now time.Time) {
	took, served := now.Sub(s.Start), q.served-s.servedBefore
	switch {
	case !s.Start.After(q.lowered.since):
	case q.quickest < took/2, q.quickest < took && served < s.inFlight/4:
		// A server that has served 200 calls during this one's 5 s gets 25 at a time.
		first := max(fewCalls, served/8)
		q.lowered = loweredLimit{calls: float64(first), first: first, since: now}
	case crowded:
		q.lastSpared = now
	}
}
