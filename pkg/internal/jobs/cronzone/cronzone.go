// Package cronzone finds the times of a cron expression in a time zone.
package cronzone

import (
	"time"

	"github.com/dapr/kit/cron"
)

// Next returns the first time after previous that matches, or zero. The library's search loses its place on
// a day without a midnight, so it gets each part of the time zone as a fixed offset.
func Next(spec cron.SpecSchedule, previous time.Time) time.Time {
	const years = 6 // the library looks as far
	zone, from := spec.Location, previous.Truncate(time.Second).Add(time.Second)
	for limit := from.AddDate(years, 0, 0); from.Before(limit); {
		_, offset := from.In(zone).Zone()
		spec.Location = time.FixedZone("", offset)
		next := spec.Next(from.Add(-time.Second).UTC())
		_, end := from.In(zone).ZoneBounds()
		if !end.IsZero() && !end.After(from) { // ZoneBounds does that on the last day of a leap year
			end = from.Add(time.Hour)
		}
		if next.IsZero() || end.IsZero() || next.Before(end) {
			return next
		}
		from = end
	}
	return time.Time{}
}
