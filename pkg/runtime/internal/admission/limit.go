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
	helps          bool // calls have become quick under the limit
	// timeout is how long the call that has caused the limit could wait for its response.
	timeout time.Duration
}

// raise notes a response, and moves the limit towards calls that take a third of their timeout.
func (l *loweredLimit) raise(start time.Time, took time.Duration) {
	l.helps = l.helps || took < l.timeout/2
	switch {
	case l.calls == 0 || start.Before(l.since):
	case l.drained.IsZero():
		l.drained = start.Add(took)
	case !l.helps && !start.Before(l.drained): // the server is slow for another reason
		l.calls += fewCalls
	default:
		l.calls += max(leastGrowth, 1.0/3-float64(took)/float64(l.timeout))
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

// lowerLimit is for a call without a response. If the server has just served calls, but none that is much newer, this one
// has waited behind them. Otherwise the cause is an outage, or the call's own, such as a locked row. The caller holds q.mu.
func (q *Queue) lowerLimit(s Slot, now time.Time) {
	took, silence := now.Sub(s.Start), now.Sub(q.lastProgress)
	crowded := silence < took/4 && q.newestServed.Sub(s.Start) < took/8 && took > s.waited
	if hasLeft := s.timeout == 0 || s.waited+took < s.timeout; hasLeft {
		// Callers leave for many reasons. In an overload, they stay as long as calls take, and still none gets a response.
		crowded = crowded && silence > took/8 && slices.Max(q.durations[:]) < s.waited+took+took/8
	}
	if crowded && s.Start.After(q.lowered.since) {
		// A server that has served 200 calls during this one's 5 s gets 66 at a time.
		q.lowered = loweredLimit{calls: float64(max(fewCalls, (q.served-s.servedBefore)/3)), since: now, timeout: took}
	}
}
