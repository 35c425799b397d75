// Package schedule reads the time formats of jobs, reminders and timers, and computes when they fire.
// It never reads a clock. A program that must know time zones on every machine imports time/tzdata.
package schedule

import (
	"fmt"
	"strings"
	"time"

	"github.com/dapr/kit/cron"
)

const every = "@every "

// A Schedule gives the time of a firing from that of the one before. The zero Schedule has no next firing.
type Schedule struct {
	repeating bool
	cron      *cron.SpecSchedule
	period    Period
}

// Parse reads a cron expression of six fields, a name such as @daily, or "@every" with a duration.
// The first two are in UTC, unless CRON_TZ=Zone or TZ=Zone comes first. An empty text is the zero Schedule.
func Parse(text string) (Schedule, error) {
	if text == "" {
		return Schedule{}, nil
	}
	if len(text) > MaxLength {
		return Schedule{}, errTooLong
	}
	if length, ok := strings.CutPrefix(text, every); ok {
		p, err := parseLength(length)
		if err == nil && p.isNegative() {
			err = fmt.Errorf("%q has a negative duration", text)
		}
		if err != nil {
			return Schedule{}, err
		}
		return Schedule{repeating: true, period: p}, nil
	}
	parser := cron.NewParser(cron.Second | cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor)
	parsed, err := parser.Parse(text)
	if err != nil {
		return Schedule{}, fmt.Errorf(`%q is not a schedule: %w; write six fields that begin with the second, like "0 30 9 * * MON-FRI", or "@daily" or "@every 90s"`, text, err)
	}
	// The parser takes a field that is only a comma, and the search for it takes seconds.
	s, ok := parsed.(*cron.SpecSchedule)
	if !ok || min(s.Second, s.Minute, s.Hour, s.Dom, s.Month, s.Dow) == 0 {
		return Schedule{}, fmt.Errorf("%q has an empty field", text)
	}
	if !strings.HasPrefix(text, "TZ=") && !strings.HasPrefix(text, "CRON_TZ=") {
		s.Location = time.UTC
	}
	return Schedule{repeating: true, cron: s}, nil
}

// Next returns the firing that follows the one planned for previous, or false if there is none.
func (s Schedule) Next(previous time.Time) (time.Time, bool) {
	if !s.repeating {
		return time.Time{}, false
	}
	next := s.period.after(previous)
	if s.cron != nil {
		next = NextInZone(*s.cron, previous)
	}
	return next, !next.IsZero() && next.UTC().Year() <= lastYear
}

// NextAfter is like Next, but leaves out the firings up to and including now.
func (s Schedule) NextAfter(previous, now time.Time) (time.Time, bool) {
	switch {
	case !now.After(previous):
	case s.cron != nil || s.period.IsZero():
		previous = now
	case !s.period.usesCalendar():
		previous = now.Add(-(now.Sub(previous) % s.period.Duration))
	default:
		for !s.period.after(previous).After(now) {
			previous = s.period.after(previous)
		}
	}
	return s.Next(previous)
}
