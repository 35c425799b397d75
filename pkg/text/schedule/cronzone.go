package schedule

import (
	"time"

	"github.com/dapr/kit/cron"
)

// This file finds the times of a cron expression in a time zone.

// everyHour has the bits of cron.SpecSchedule.Hour for all hours of a day.
const everyHour = 1<<24 - 1

// NextInZone returns the first time after previous that matches, or zero.
//
// A schedule with fixed hours follows the wall clock when that changes. A time that occurs twice matches only the first
// time, and the times that are skipped match once, at the end of the gap. A schedule for every hour keeps its rhythm.
func NextInZone(spec cron.SpecSchedule, previous time.Time) time.Time {
	const years = 6 // the library looks as far
	hasFixedHours := spec.Hour&everyHour != everyHour
	from := previous.Truncate(time.Second).Add(time.Second)
	// The library's search loses its place on a day without a midnight, so it gets each part of the time zone as a
	// fixed offset.
	for limit := from.AddDate(years, 0, 0); from.Before(limit); {
		part := partAt(from.In(spec.Location))
		if hasFixedHours && from.Equal(part.start) && part.skips(spec) {
			return part.start.UTC()
		}
		if repeatedUntil := part.start.Add(-part.jump); hasFixedHours && from.Before(repeatedUntil) {
			from = repeatedUntil
		}
		next := firstFrom(spec, from, part.offset)
		if next.IsZero() || part.end.IsZero() || next.Before(part.end) {
			return next
		}
		from = part.end
	}
	return time.Time{}
}

// part is a period in which a time zone has one offset from UTC. start and end are zero if there is none.
type part struct {
	start, end time.Time
	offset     time.Duration
	// jump is how far the clocks were set forward at start. It is negative if they were set back.
	jump time.Duration
}

func partAt(t time.Time) part {
	p := part{offset: offsetAt(t)}
	p.start, p.end = t.ZoneBounds()
	if !p.end.IsZero() && !p.end.After(t) { // ZoneBounds does that on the last day of a leap year
		p.end = t.Add(time.Hour)
	}
	if !p.start.IsZero() {
		p.jump = p.offset - offsetAt(p.start.Add(-time.Second))
	}
	return p
}

func offsetAt(t time.Time) time.Duration {
	_, seconds := t.Zone()
	return time.Duration(seconds) * time.Second
}

// skips reports whether the clocks have jumped over a matching time at the start of the part.
func (p part) skips(spec cron.SpecSchedule) bool {
	if p.jump <= 0 {
		return false
	}
	withoutJump := firstFrom(spec, p.start, p.offset-p.jump)
	return !withoutJump.IsZero() && withoutJump.Before(p.start.Add(p.jump))
}

// firstFrom returns the first matching time that is not before from, on a clock with a fixed offset, or zero.
func firstFrom(spec cron.SpecSchedule, from time.Time, offset time.Duration) time.Time {
	spec.Location = time.FixedZone("", int(offset/time.Second))
	return spec.Next(from.Add(-time.Second).UTC())
}
