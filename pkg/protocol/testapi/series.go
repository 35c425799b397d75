package testapi

import "time"

// MaxSkipped limits the names in Status.Skipped.
const MaxSkipped = 100

// Series is the firings of a job, a reminder, a timer or a cron binding.
type Series struct {
	// Name is called only if it is needed.
	Name  func() string
	First time.Time
	// Next returns the firing after another when done of them are over, or false.
	Next func(previous time.Time, done uint32) (time.Time, bool)
	// After returns the first firing after any time from First on, or false. The firings between do not count as done.
	After func(t time.Time) (time.Time, bool)
	// Postpone replaces the first firing by a later one. If it is nil, nothing is skipped and After is not called.
	Postpone func(to time.Time)
}

// Plan notes when a series is due, counts its firings up to p.Until, and skips them if the probe says so.
func (s *Status) Plan(p Probe, series Series) {
	s.Due(series.First)
	if p.Until.IsZero() || s.BusiestFirings > MaxFirings || s.Firings > 10*MaxFirings {
		return
	}
	limit, skips := MaxFirings, p.SkipAbove > 0 && series.Postpone != nil
	if skips {
		limit = p.SkipAbove
	}
	n := 0
	for t, more := series.First, true; more && !t.After(p.Until) && n <= limit; t, more = series.Next(t, uint32(n)) {
		n++
	}
	if skips && n > limit {
		if n, s.SkippedCount = 1, s.SkippedCount+1; len(s.Skipped) < MaxSkipped {
			name := series.Name()
			if s.process.AppID != "" {
				name += " of " + s.process.String()
			}
			s.Skipped = append(s.Skipped, name)
		}
		if p.Skip {
			series.Postpone(series.last(p.Until))
		}
	}
	if s.Firings += n; n > s.BusiestFirings {
		s.Busiest, s.BusiestFirings = series.Name(), n
	}
}

// last finds the last firing up to a time by bisection: a schedule only goes forward, and may have billions of them.
func (series Series) last(until time.Time) time.Time {
	last := series.First
	for end := until; last.Before(end); { // no firing lies after end and up to until
		middle := last.Add(end.Sub(last) / 2)
		if next, ok := series.After(middle); ok && next.After(middle) && !next.After(until) {
			last = next
		} else {
			end = middle
		}
	}
	return last
}
