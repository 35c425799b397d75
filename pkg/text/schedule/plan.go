package schedule

import (
	"cmp"
	"errors"
	"fmt"
	"time"
)

// A Spec has the fields of a job that say when it fires. An empty text means that the field is absent.
type Spec struct {
	DueTime, Schedule, TTL string
	Repeats                *uint32
}

// A Plan says when something fires, in absolute times.
type Plan struct {
	// First is the time of the first firing. It may lie in the past. It is at or after Expiry only for a job without a
	// due time, and for a timer with a ttl of zero.
	First time.Time
	// Expiry is the time from which no firing is planned, or zero.
	Expiry time.Time
	// Repeats is the number of firings, or 0 for no limit.
	Repeats  uint32
	Schedule Schedule
}

// Next returns the firing that follows the one planned for previous, when count firings are done.
// It returns false if there is none.
func (p Plan) Next(previous time.Time, count uint32) (time.Time, bool) {
	return p.NextAfter(previous, previous, count)
}

// NextAfter is like Next, but leaves out the firings up to and including now. Those do not count.
func (p Plan) NextAfter(previous, now time.Time, count uint32) (time.Time, bool) {
	if p.Repeats != 0 && count >= p.Repeats {
		return time.Time{}, false
	}
	next, ok := p.Schedule.NextAfter(previous, now)
	return next, ok && (p.Expiry.IsZero() || next.Before(p.Expiry))
}

// ForJob checks a job that is created at now. It fires first at its due time, or else at the next time of its
// schedule. A duration in TTL counts from the due time, or else from now. Errors begin with the name of the field.
func ForJob(spec Spec, now time.Time) (Plan, error) {
	s, err := Parse(spec.Schedule)
	if err != nil {
		return Plan{}, fmt.Errorf("schedule: %w", err)
	}
	p := Plan{Schedule: s}
	if spec.Repeats != nil {
		p.Repeats = *spec.Repeats
		if p.Repeats == 0 {
			return Plan{}, errors.New("repeats: must be 1 or more; leave it out for no limit")
		}
		if p.Repeats > 1 && !s.repeating {
			return Plan{}, errors.New("repeats: more than one firing needs a schedule")
		}
	}
	next, fires := s.Next(now)
	switch {
	case s.repeating && !fires:
		return Plan{}, fmt.Errorf("schedule: %q matches no time in the next five years; check the day and the month", spec.Schedule)
	case spec.DueTime != "":
		return p.starting(spec.DueTime, spec.TTL, now)
	case !s.repeating:
		return Plan{}, errors.New("schedule: a job needs a schedule or a dueTime")
	}
	// This job does not fire at the start of its lifetime, so it may fire at the very end.
	p, err = p.starting("0s", spec.TTL, now.Add(time.Microsecond))
	p.First = next
	return p, err
}

// ForTimer checks an actor's timer that is created at now. Without a due time it fires at once, and without a
// period only once. Errors begin with the name of the field.
func ForTimer(dueTime, period, ttl string, now time.Time) (Plan, error) {
	p, err := ParsePeriod(period)
	if err != nil {
		return Plan{}, fmt.Errorf("period: %w", err)
	}
	if length, err := parseLength(ttl); err == nil && length.IsZero() {
		plan, err := Plan{}.starting(cmp.Or(dueTime, "0s"), "", now)
		plan.Expiry = plan.First
		return plan, err
	}
	plan := Plan{Repeats: p.Repeats, Schedule: Schedule{repeating: !p.IsZero(), period: p}}
	return plan.starting(cmp.Or(dueTime, "0s"), ttl, now)
}

// ForReminder checks an actor's reminder like a timer, and returns the fields of the job that keeps it.
// Every scheduler reads them, unless the period has months or years.
func ForReminder(dueTime, period, ttl string, now time.Time) (Spec, error) {
	plan, err := ForTimer(dueTime, period, ttl, now)
	if err != nil {
		return Spec{}, err
	}
	spec := Spec{DueTime: cmp.Or(portable(dueTime), ForSDKs("0s")), TTL: portable(ttl)}
	if plan.Expiry.Equal(plan.First) { // it fires once
		spec.TTL = ""
	}
	if plan.Schedule.repeating {
		spec.Schedule = every + plan.Schedule.period.iso()
		if d, ok := plan.Schedule.period.fixed(); ok {
			spec.Schedule = every + d.String()
		}
		if plan.Repeats != 0 {
			spec.Repeats = &plan.Repeats
		}
	}
	return spec, nil
}

func (p Plan) starting(dueTime, ttl string, now time.Time) (Plan, error) {
	var err error
	if p.First, err = ParseTime(dueTime, now); err != nil {
		return Plan{}, fmt.Errorf("dueTime: %w", err)
	}
	if ttl == "" {
		return p, nil
	}
	if p.Expiry, err = ParseTime(ttl, p.First); err != nil {
		return Plan{}, fmt.Errorf("ttl: %w", err)
	}
	if !p.Expiry.After(p.First) {
		return Plan{}, fmt.Errorf("ttl: %q has already expired at the start, %s; give a later time or leave it out", ttl, p.First.UTC().Format(time.RFC3339))
	}
	return p, nil
}
