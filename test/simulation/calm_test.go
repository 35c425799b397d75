package simulation

import (
	"slices"
	"time"
)

// Some checks apply only while no fault is in effect. This file says when that is.

const (
	// settleTime is how long after a fault a request may still fail, while connections are opened again.
	settleTime = 30 * time.Second
	// wakeTime is how long an app needs to start its pods, and placement to spread the actors.
	wakeTime = 10 * time.Second
)

// span is a period of time. One that has not ended has no end.
type span struct{ from, to time.Time }

func (s span) isOpen() bool { return s.to.IsZero() }

func (s span) overlaps(other span) bool {
	return (other.isOpen() || !s.from.After(other.to)) && (s.isOpen() || !other.from.After(s.to))
}

func (s span) extended(by time.Duration) span {
	if !s.isOpen() {
		s.to = s.to.Add(by)
	}
	return s
}

// longestOutside returns the length of the longest part of s that none of the others covers.
func (s span) longestOutside(others []span) (longest time.Duration) {
	at := s.from
	for _, other := range slices.SortedFunc(slices.Values(others), func(a, b span) int { return a.from.Compare(b.from) }) {
		if !other.overlaps(s) {
			continue
		}
		longest = max(longest, other.from.Sub(at))
		if other.isOpen() {
			return longest
		}
		at = latest(at, other.to)
	}
	return max(longest, s.to.Sub(at))
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

func earliest(times ...time.Time) time.Time { return slices.MinFunc(times, time.Time.Compare) }

// periods are the spans in which a condition has held.
type periods []span

// set notes whether the condition holds from now on.
func (p *periods) set(holds bool) {
	last := len(*p) - 1
	switch held := last >= 0 && (*p)[last].isOpen(); {
	case holds && !held:
		*p = append(*p, span{from: time.Now()})
	case held && !holds:
		(*p)[last].to = time.Now()
	}
}

func (p periods) extended(by time.Duration) (all []span) {
	for _, s := range p {
		all = append(all, s.extended(by))
	}
	return all
}

// isCalm reports whether no fault was in effect between two times, or in the settleTime before.
func (w *world) isCalm(from, to time.Time) bool {
	return !w.anyOutage(func(o outage) bool { return span{o.began, o.ended}.extended(settleTime).overlaps(span{from, to}) })
}

// crowdedSpans returns when a namespace has had more in the scheduler than its fair share, and the settleTime after that.
func (w *world) crowdedSpans(namespace string) []span {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.usageOf(namespace).crowded.extended(settleTime)
}

func (w *world) wasCrowded(namespace string, during span) bool {
	return slices.ContainsFunc(w.crowdedSpans(namespace), during.overlaps)
}
