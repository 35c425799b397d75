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

// loweredLimit limits the calls in flight after some have timed out behind others in the driver or the server. Until the
// server responds again, it gets only a few calls and regular probes. The zero value limits nothing.
type loweredLimit struct {
	calls float64
	// since is when the limit began, and drained when the server had finished the calls from before.
	since, drained time.Time
	// resumed is the limit from then on, and usual the longest duration of a call among at most few.
	resumed, few      int
	usual, probeEvery time.Duration
}

// raise notes a response. The limit doubles in each round trip until that makes the calls slower, because the server may
// have been slow for another reason than their number.
func (l *loweredLimit) raise(s Slot, took time.Duration) {
	switch {
	case l.calls == 0 || s.Start.Before(l.since) || s.Start.Before(l.drained):
	case l.drained.IsZero():
		l.drained = s.Start.Add(took)
		l.calls = float64(l.resumed)
	case l.isUnused(s.inFlight):
	case s.inFlight <= l.few:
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
// windows have shrunk. The caller holds q.mu.
func (q *Queue) endUnusedLimit(now time.Time) {
	hasDropped := q.lowered.isUnused(q.inFlight) && q.length() == 0 && now.Sub(q.lowered.since) > MaxWait
	if q.inFlight == 0 || hasDropped {
		q.lowered.calls = 0
	}
}

// needsProbe reports whether a new call passes the queue, to find out whether the server has recovered. The caller holds q.mu.
func (q *Queue) needsProbe(now time.Time) bool {
	isBinding := q.lowered.calls > 0 && q.limit() == int(q.lowered.calls)
	return isBinding && q.lowered.drained.IsZero() && now.Sub(q.lastStart) >= q.lowered.probeEvery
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

// wasCrowded guesses whether a call without a response has waited behind others: the server has just served calls, but none
// that is much newer. Otherwise the cause is an outage, or the call's own, such as a locked row. The caller holds q.mu.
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
		// A server that has served 240 calls during this one's 5 s gets a probe every 5/30 s. Once it responds, it gets three times
		// the calls that its quickest response of 1 s needs for that rate: 144. More than 160 would come too close to a timeout.
		few, share := max(fewCalls, served/8), min(3*q.quickest.Seconds()/took.Seconds(), 2.0/3)
		q.lowered = loweredLimit{calls: fewCalls, since: now, few: few, resumed: max(few, int(share*float64(served))), probeEvery: took / time.Duration(few)}
		q.overtake(took/2, now) // the others would begin too late
	case crowded:
		q.lastSpared = now
	}
}
